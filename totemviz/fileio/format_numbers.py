"""The `format` key, which says which upgrades a stored file needs."""

from collections.abc import Mapping

from totemviz.errors import UserError


class NewerFormatError(UserError):
    """A later version of totemviz wrote the file, so this version must neither interpret nor change it."""


def read_format_number(document: Mapping[str, object], latest: int, file: object) -> int:
    """Return the `format` of a parsed file, which is 1 if the file has none. `file` is its name for errors.

    Raises:
        NewerFormatError: The number is greater than `latest`.
        UserError: The value isn't a positive whole number.
    """
    number = document.get("format", 1)
    if type(number) is not int or number < 1:
        raise UserError(f"{file}: `format` must be a whole number, such as {latest}.")
    if number > latest:
        raise NewerFormatError(f"{file}: This is from a newer version of totemviz. To use it, update totemviz.")
    return number
