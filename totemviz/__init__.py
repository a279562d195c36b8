"""totemviz: step through a real Proxmox VE cluster, token by token, in your terminal.

The names in `__all__` are the public Python API, which starts with `simulate`. Everything else in this package is
private, and can change in any version.
"""

TYPE_CHECKING = False  # Importing `typing` would slow down the start of the program.
if TYPE_CHECKING:
    from totemviz.api.checkups import CheckupResult, RemedyResult, SituationResult, checkup
    from totemviz.api.picture import Picture
    from totemviz.api.recording import Event, Recording, load
    from totemviz.api.repeated_runs import OutcomeGroup, Outcomes, repeat
    from totemviz.api.run import Run, simulate
    from totemviz.errors import UserError
    from totemviz.model.outcomes.measurements import WriteTimes
    from totemviz.model.outcomes.outcome import ChainStep, Outcome
    from totemviz.model.outcomes.verdict import Verdict

__version__ = "4.0.0"

__all__ = [  # noqa: RUF022 - the reference page uses this order
    "simulate",
    "Run",
    "Outcome",
    "Verdict",
    "ChainStep",
    "WriteTimes",
    "repeat",
    "Outcomes",
    "OutcomeGroup",
    "checkup",
    "CheckupResult",
    "SituationResult",
    "RemedyResult",
    "load",
    "Recording",
    "Event",
    "Picture",
    "UserError",
]

_API_MODULES = (
    "api.run",
    "model.outcomes.outcome",
    "api.recording",
    "api.picture",
    "api.repeated_runs",
    "api.checkups",
)


def __getattr__(name: str) -> object:
    """Import a part of the API on first use, so that `import totemviz` takes no time."""
    if name in __all__:
        from importlib import import_module  # noqa: PLC0415

        for module_name in _API_MODULES:
            module = import_module(f"totemviz.{module_name}")
            if hasattr(module, name):
                return getattr(module, name)
    raise AttributeError(f"module 'totemviz' has no attribute {name!r}")


def __dir__() -> list[str]:
    return [*__all__, "__version__"]
