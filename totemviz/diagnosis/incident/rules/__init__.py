"""The rules that detect findings in a `LogHistory`, with one module per subject.

Importing this package imports all of the modules, which registers their rules.
"""

from importlib import import_module
from pkgutil import iter_modules

# Ties between findings are broken by rule order. A failed command is only a symptom, so its rules come last.
for _file in sorted(iter_modules(__path__), key=lambda module: module.name == "command_errors"):
    import_module(f"{__name__}.{_file.name}")
