"""Copies the parts of the cluster state, so that earlier states can be kept for stepping backward."""

import copy


def copy_with_fields[T](original: T) -> T:
    """Copy an object, and each of its fields that has a `copy` method. The items in a collection stay shared."""
    clone = copy.copy(original)
    for name, value in vars(original).items():
        if hasattr(value, "copy"):
            setattr(clone, name, value.copy())
    return clone
