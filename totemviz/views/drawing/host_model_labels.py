"""The names of the host models, with a few words that explain them to a newcomer."""

from __future__ import annotations

MODEL_EXPLANATIONS = {
    "measured": ("based on lab tests", "from lab tests"),
    "article": ("the common claim that a slow disk stops the token", "claim: fsync stops token"),
}
"""A long and a short explanation of each host model."""


def list_model_labels(host_model: str) -> list[str]:
    """Return the labels of the `measured` or `article` model: with a long explanation, a short one, and none."""
    name = f"{host_model} model"
    explained = [f"{name} ({explanation})" for explanation in MODEL_EXPLANATIONS.get(host_model, ())]
    return [*explained, name]
