"""Carries messages over encrypted ZeroMQ (CURVE) connections. Coordinators and channel members listen.

Start with `links`, which presents all connections of a process to its event loop.

A connection proves only who delivered a message. The author is proven by the message's signature, which is
checked elsewhere. Sending never blocks. Oversized messages are rejected here, because libzmq would drop them
silently.
"""

from importlib import import_module
from typing import TYPE_CHECKING

from cluster.io.transport.bucket import Allowance, Bucket
from cluster.io.transport.connector import NodeEndpoint
from cluster.io.transport.frames import MAX_LETTER_BYTES, SIGNATURE_BYTES, Frame, Oversize, check_size
from cluster.io.transport.links import Arrived, BothLinks, CoordinatorLinks, Links, NodeLinks, Pollable
from cluster.io.transport.profile import (
    DEALER_OPTIONS,
    ROUTER_OPTIONS,
    ZAP_DOMAIN,
    check_endpoint,
    check_libzmq,
    is_onion,
    listening_at,
)

if TYPE_CHECKING:
    from cluster.io.transport.listener import CoordinatorEndpoint, Counters
    from cluster.io.transport.zap import AllowSet

__all__ = [
    "CoordinatorEndpoint",
    "NodeEndpoint",
    "Links",
    "NodeLinks",
    "CoordinatorLinks",
    "BothLinks",
    "Pollable",
    "Arrived",
    "Frame",
    "Counters",
    "Oversize",
    "MAX_LETTER_BYTES",
    "SIGNATURE_BYTES",
    "check_size",
    "Bucket",
    "Allowance",
    "AllowSet",
    "ROUTER_OPTIONS",
    "DEALER_OPTIONS",
    "ZAP_DOMAIN",
    "check_endpoint",
    "check_libzmq",
    "is_onion",
    "listening_at",
]

if not TYPE_CHECKING:  # type checkers must still reject a misspelled name

    def __getattr__(name: str) -> object:
        """Import the listening side on first use, because most nodes never listen."""
        module = {"CoordinatorEndpoint": "listener", "Counters": "listener", "AllowSet": "zap"}.get(name)
        if module is None:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f"{__name__}.{module}"), name)
