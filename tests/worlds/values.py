"""A `replace` that works on both dataclasses and msgspec structs."""

import dataclasses

from msgspec import Struct, structs


def replace(value, /, **changes):
    return (structs if isinstance(value, Struct) else dataclasses).replace(value, **changes)
