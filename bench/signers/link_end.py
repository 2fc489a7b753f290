"""One end of a connection for part `links`. It answers each line of input with a number."""

from __future__ import annotations

import resource
import sys
import time

from nacl.bindings import crypto_scalarmult_base as public_of

from cluster.io.transport import CoordinatorEndpoint, NodeEndpoint

SERVER, NODE, SIGNATURE = bytes([1]) * 32, bytes([2]) * 32, bytes(64)

End = CoordinatorEndpoint | NodeEndpoint


def send(end: End, count: float, size: float, patience_s: float) -> int:
    """Send messages as soon as there is a connection with room, and return how many were queued in time."""
    addressee = (public_of(NODE),) if isinstance(end, CoordinatorEndpoint) else ()
    sent, end_s = 0, time.monotonic() + patience_s
    while sent < count and time.monotonic() < end_s:
        sent += end.send(*addressee, bytes(int(size)), SIGNATURE)
        time.sleep(0.005)
    return sent


def receive(end: End, count: float, patience_s: float) -> int:
    """Return how many of the expected messages arrived in time."""
    received, end_s = 0, time.monotonic() + patience_s
    while received < count and time.monotonic() < end_s:
        received += len(end.receive())
        time.sleep(0.02)
    return received


def main(role: str, endpoint: str) -> None:
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    end: End
    if role == "node":
        end = NodeEndpoint(endpoint, public_of(SERVER), NODE)
    else:
        end = CoordinatorEndpoint(endpoint, SERVER, {public_of(NODE): "node"})
    print(0, flush=True)
    for verb, *numbers in map(str.split, sys.stdin):
        print((send if verb == "send" else receive)(end, *map(float, numbers)), flush=True)
    end.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
