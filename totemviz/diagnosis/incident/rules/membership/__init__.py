"""Rules for membership changes: nodes that left, failed, were partitioned, joined, or restarted.

The rules share `departures`, which determines how each node left.
"""

from importlib import import_module

# Ties between findings are broken by rule order, so the modules are imported in the order of an incident.
for _name in ("token_loss", "clean_shutdowns", "removals", "partitions", "joins"):
    import_module(f"{__name__}.{_name}")
