"""The Linux error numbers that pmxcfs returns.

The standard `errno` module uses the numbers of the host, but a simulated node always runs Linux.
"""

from totemviz.protocols.totem.states import DescribedIntEnum


class Errno(DescribedIntEnum):
    """A Linux error number, with its glibc message in `text`. File operations return these values negated."""

    EPERM = 1, "Operation not permitted"
    ENOENT = 2, "No such file or directory"
    EINTR = 4, "Interrupted system call"
    EIO = 5, "Input/output error"
    EACCES = 13, "Permission denied"
    EBUSY = 16, "Device or resource busy"
    EEXIST = 17, "File exists"
    ENOTDIR = 20, "Not a directory"
    EINVAL = 22, "Invalid argument"
    EFBIG = 27, "File too large"
    ENOSPC = 28, "No space left on device"
    ENOTEMPTY = 39, "Directory not empty"
    ECONNABORTED = 103, "Software caused connection abort"
    ENOTCONN = 107, "Transport endpoint is not connected"
    ETIMEDOUT = 110, "Connection timed out"


_BY_NUMBER = {int(error): error for error in Errno}


def strerror(result: int) -> str:
    """Return the glibc message for a negative errno result, such as "Permission denied" for -13."""
    error = _BY_NUMBER.get(-result)
    return error.text if error else f"Unknown error {-result}"


def get_errno_name(result: int) -> str:
    """Return the name for a negative errno, such as "EACCES" for -13, or the positive number if it is unknown."""
    error = _BY_NUMBER.get(-result)
    return error.name if error else str(-result)
