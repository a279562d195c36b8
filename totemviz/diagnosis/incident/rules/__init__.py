"""The rules that detect findings in a `LogHistory`, with one module per subject.

Importing this package imports all of the modules, which registers their rules.
"""

from importlib import import_module
from pkgutil import iter_modules

for _file in iter_modules(__path__):
    import_module(f"{__name__}.{_file.name}")
