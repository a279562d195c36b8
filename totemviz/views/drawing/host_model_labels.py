"""The names of the host models, with brief explanations for newcomers."""

from typing import NamedTuple


class ModelExplanation(NamedTuple):
    """The long and short descriptions of a host model's origin."""

    long: str
    short: str


MODEL_EXPLANATIONS = {
    "measured": ModelExplanation("based on lab tests", "from lab tests"),
    "article": ModelExplanation("the common claim that a slow disk stops the token", "claim: fsync stops token"),
}


def list_model_labels(host_model: str) -> list[str]:
    """Return the labels of the `measured` or `article` model: with a long explanation, a short one, and none."""
    name = f"{host_model} model"
    explained = [f"{name} ({explanation})" for explanation in MODEL_EXPLANATIONS.get(host_model, ())]
    return [*explained, name]
