"""The coordinator's start-up check: it connects to itself to prove that only known keys are admitted.

With one socket option missing, CURVE silently admits every key. The check runs on the same socket that then
serves the peers.
"""

from __future__ import annotations

import os
import time
from typing import Protocol

import zmq
from nacl.bindings import crypto_scalarmult_base

from cluster.errors import ConfigError
from cluster.io.transport.connector import LinkState, NodeEndpoint
from cluster.io.transport.frames import SIGNATURE_BYTES, Frame
from cluster.io.transport.profile import loopback_of

__all__ = ["Checked", "check_admission"]

PATIENCE_S = 5.0
"""The timeout of each part of the check."""


class Checked(Protocol):
    """The methods of the coordinator's listening socket that the start-up self-check uses."""

    address: str
    public_key: bytes

    def allow(self, key: bytes, label: str) -> None:
        """Allow this transport key to connect."""

    def revoke(self, key: bytes) -> None:
        """Revoke a transport key."""

    def receive(self) -> list[Frame]:
        """Return the received messages without blocking."""

    def pollables(self) -> tuple[zmq.Socket[bytes], ...]:
        """Return the sockets to poll for reading."""


def check_admission(endpoint: Checked) -> list[Frame]:
    """Test that the listening socket refuses an unknown key, admits a known key, and ignores that key once
    revoked.

    Returns:
        the messages that real peers sent during the check, for the caller to deliver.

    Raises:
        ConfigError: the unknown key was admitted, the known key was not, or the revoked key could still send.
    """
    _check_unknown(endpoint)
    return _check_known(endpoint)


def _check_unknown(endpoint: Checked) -> None:
    probe = NodeEndpoint(loopback_of(endpoint.address), endpoint.public_key, os.urandom(32))
    try:
        state = _await_handshake(probe)
    finally:
        probe.close()
    if state is LinkState.CONNECTED:
        raise ConfigError(
            "self-check failed: the coordinator's socket admitted an unknown key; refusing to start",
            code="self-check-failed",
        )
    if state is not LinkState.REFUSED:
        raise ConfigError(
            "self-check failed: the coordinator's own socket cannot be reached; refusing to start",
            code="self-check-failed",
        )


def _check_known(endpoint: Checked) -> list[Frame]:
    secret = os.urandom(32)
    key = crypto_scalarmult_base(secret)
    others: list[Frame] = []
    endpoint.allow(key, "self-check")
    probe = NodeEndpoint(loopback_of(endpoint.address), endpoint.public_key, secret)
    try:
        if _await_handshake(probe) is not LinkState.CONNECTED or not _is_delivered(
            endpoint, probe, key, others, PATIENCE_S
        ):
            raise ConfigError(
                "self-check failed: a known key was not admitted; refusing to start", code="self-check-failed"
            )
        endpoint.revoke(key)
        if _is_delivered(endpoint, probe, key, others, 0.05):
            raise ConfigError(
                "self-check failed: a revoked key can still send messages; refusing to start",
                code="self-check-failed",
            )
    finally:
        endpoint.revoke(key)
        probe.close()
    return others


def _await_handshake(probe: NodeEndpoint) -> LinkState:
    """Wait until the test connection `probe` is accepted, is refused or times out, and return its state."""
    end = time.monotonic() + PATIENCE_S
    while probe.state is LinkState.CONNECTING and time.monotonic() < end:
        _wait(probe.pollables(), end)
    return probe.state


def _is_delivered(
    endpoint: Checked, probe: NodeEndpoint, key: bytes, others: list[Frame], patience_s: float
) -> bool:
    """Return True if a message sent over the test connection reaches the listening socket within `patience_s`."""
    end = time.monotonic() + patience_s
    if not probe.send(b"self-check", bytes(SIGNATURE_BYTES)):
        return False
    while time.monotonic() < end:
        frames = endpoint.receive()
        others.extend(frame for frame in frames if frame.peer != key)
        if any(frame.peer == key for frame in frames):
            return True
        _wait(endpoint.pollables(), end)
    return False


def _wait(sockets: tuple[zmq.Socket[bytes], ...], end: float) -> None:
    poller = zmq.Poller()
    for socket in sockets:
        poller.register(socket, zmq.POLLIN)
    poller.poll(max(0, round((end - time.monotonic()) * 1000)))
