"""Values are dataclasses, or structs where a signature makes many of them. A test need not know which."""

import dataclasses

from msgspec import Struct, structs


def replace(value, /, **changes):
    return (structs if isinstance(value, Struct) else dataclasses).replace(value, **changes)
