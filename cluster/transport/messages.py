"""Whole messages to and from a socket, without waiting.

pyzmq's own helpers compute with enums, and say "nothing there" by an exception: both cost more than the letter.
"""

from __future__ import annotations

import zmq

_NOW, _MORE = int(zmq.DONTWAIT), int(zmq.DONTWAIT | zmq.SNDMORE)
_READABLE = int(zmq.POLLIN)


def take_message(socket: zmq.Socket[bytes]) -> list[zmq.Frame]:
    """The frames of the next one; empty if none has come."""
    if not zmq.zmq_poll([(socket, _READABLE)], 0):
        return []
    parts = [socket.recv(_NOW, copy=False)]
    while parts[-1].more:
        parts.append(socket.recv(_NOW, copy=False))
    return parts


def send_message(socket: zmq.Socket[bytes], *parts: bytes) -> None:
    """Hand one over; zmq.Again if there is no room."""
    for part in parts[:-1]:
        socket.send(part, _MORE)
    socket.send(parts[-1], _NOW)
