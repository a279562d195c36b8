"""The values of a node as text."""


def format_if_known(number: int) -> str:
    """Format a counter. A negative number means that the value is unknown."""
    return "?" if number < 0 else str(number)
