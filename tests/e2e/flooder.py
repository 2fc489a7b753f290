"""A cluster member that floods the coordinator with messages as fast as one process can.

    python flooder.py ENDPOINT SERVER_KEY_HEX SECRET_KEY_HEX SIZE

It reconnects when it is disconnected, prints its message count every second, and exits when stdin is closed.
"""

from __future__ import annotations

import os
import select
import sys
import time

import zmq
from nacl.bindings import crypto_scalarmult_base

SIGNATURE = bytes(64)
AT_ONCE = 200


def main() -> None:
    endpoint, server, secret, size = sys.argv[1:]
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    message = os.urandom(int(size))
    is_small = len(message) <= zmq.COPY_THRESHOLD  # copies of a large one would fill this process's memory
    sent, said = 0, time.monotonic()
    message_signer = connect(context, endpoint, bytes.fromhex(server), bytes.fromhex(secret))
    connected = time.monotonic()
    while not select.select([sys.stdin], [], [], 0)[0]:
        try:
            for _ in range(AT_ONCE):
                message_signer.send_multipart([message, SIGNATURE], zmq.DONTWAIT, copy=is_small)
                sent += 1
        except zmq.Again:
            message_signer.poll(1, zmq.POLLOUT)
            if time.monotonic() > connected + 1:  # a refused socket never reconnects
                message_signer.close(0)
                message_signer = connect(context, endpoint, bytes.fromhex(server), bytes.fromhex(secret))
                connected = time.monotonic()
        else:
            connected = time.monotonic()
        if time.monotonic() > said + 1:
            print(sent, flush=True)
            said = time.monotonic()


def connect(
    context: zmq.Context[zmq.Socket[bytes]], endpoint: str, server: bytes, secret: bytes
) -> zmq.Socket[bytes]:
    """Open a raw connection, without our transport's limits."""
    made = context.socket(zmq.DEALER)
    for option, value in (
        (zmq.LINGER, 0),
        (zmq.SNDHWM, 100_000),
        (zmq.RECONNECT_IVL, 1),
        (zmq.CURVE_SERVERKEY, server),
        (zmq.CURVE_SECRETKEY, secret),
        (zmq.CURVE_PUBLICKEY, crypto_scalarmult_base(secret)),
    ):
        made.setsockopt(option, value)
    made.connect(endpoint)
    return made


if __name__ == "__main__":
    main()
