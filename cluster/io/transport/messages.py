"""Non-blocking send and receive of multipart ZeroMQ messages.

pyzmq's own helpers use enum arithmetic and raise an exception when nothing is queued. Both cost more than
handling the message.
"""

from __future__ import annotations

import zmq

_NOW, _MORE = int(zmq.DONTWAIT), int(zmq.DONTWAIT | zmq.SNDMORE)
_READABLE = int(zmq.POLLIN)


def take_message(socket: zmq.Socket[bytes]) -> list[zmq.Frame]:
    """Return the frames of the next message, or an empty list if none is queued."""
    if not zmq.zmq_poll([(socket, _READABLE)], 0):
        return []
    try:
        parts = [socket.recv(_NOW, copy=False)]
    except zmq.Again:  # the peer has left since the poll, and its unread messages were dropped
        return []
    while parts[-1].more:
        parts.append(socket.recv(_NOW, copy=False))
    return parts


def send_message(socket: zmq.Socket[bytes], *parts: bytes) -> None:
    """Queue a multipart message. Raise zmq.Again if the queue is full."""
    for part in parts[:-1]:
        socket.send(part, _MORE)
    socket.send(parts[-1], _NOW)
