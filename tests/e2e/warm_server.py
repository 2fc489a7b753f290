"""Loaded once by the fork server of `e2e.warm`, to do there what every warm process would otherwise repeat."""

from __future__ import annotations

import gc
from contextlib import suppress
from importlib import import_module

import msgspec
from e2e import warm

for name in warm.PRELOADED:
    import_module(name)

# At the first decoding of a struct, msgspec evaluates its annotations and caches them on the class.
structs = msgspec.Struct.__subclasses__()
for struct in structs:
    structs += struct.__subclasses__()
    with suppress(TypeError, NameError):  # it is never decoded
        msgspec.msgpack.Decoder(struct)

gc.freeze()  # a collection in a child would copy every page of the server
