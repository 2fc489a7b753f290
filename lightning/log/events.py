"""What a member stores about the log. It stores each event before it sends anything that follows from it."""

from __future__ import annotations

from lightning.log.state import Channel, OurCommitment, State
from lightning.log.steps import Ack, Certificate, Entry
from lightning.values import U63, Bytes32, Value

Nonces = tuple[tuple[Bytes32, U63], ...]
"""Pairs of a channel's id and the number of an exit lock."""


class Acknowledged(Value, frozen=True, tag="acknowledged"):
    """The member acknowledged `entry`, which leads to `state`.

    `nonces` pairs channel ids with the exit locks for which it makes a nonce now, and never again.
    """

    entry: Entry
    state: State
    ack: Ack
    nonces: Nonces = ()


class Certified(Value, frozen=True, tag="certified"):
    """The member's newest certified state. Where it replaces all earlier records, it repeats their `nonces`."""

    state: State
    certificate: Certificate
    nonces: Nonces = ()


class LockOpened(Value, frozen=True, tag="opened"):
    """The member opened the exit lock of the newest commitment in this version of a channel.

    If that was not certified, `entry` has its `take`, and the certificate of the state `beneath`.
    """

    channel: Channel
    beneath: State | None = None
    entry: Entry | None = None

    @property
    def commitment(self) -> OurCommitment:
        """The commitment that the lock completes."""
        return self.channel.ours[-1]


class CloseSigned(Value, frozen=True, tag="close-signed"):
    """The member signed a mutual close of the channel."""

    channel: Bytes32


Event = Acknowledged | Certified | LockOpened | CloseSigned
