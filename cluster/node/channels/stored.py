"""The payloads of a member's records about the channel log."""

from __future__ import annotations

from cluster.channels.orders import Log
from lightning.log.state import Channel, State
from lightning.log.steps import Ack, Certificate, Entry
from lightning.values import Bytes32, Value


class Acknowledged(Value, frozen=True):
    """The payload of `channel-entry`: an entry, this member's acknowledgement, and the state that they lead to."""

    entry: Entry
    ack: Ack
    state: State


class CertifiedState(Value, frozen=True):
    """The payload of `channel-state`."""

    state: State
    certificate: Certificate


class ExitApproved(Value, frozen=True, tag="exit-approved"):
    """This member opens the channel's current exit lock for whoever asks."""

    channel: Bytes32


class LockOpened(Value, frozen=True, tag="lock-opened"):
    """This member opened the exit lock of our newest commitment in `version`.

    If that commitment was not certified, `log` holds the entry that takes it, and the certified state beneath.
    """

    channel: Bytes32
    version: Channel
    log: Log | None = None


class CloseSigned(Value, frozen=True, tag="close-signed"):
    """This member signed a mutual close of the channel."""

    channel: Bytes32


class Promise(Value, frozen=True):
    """The payload of `channel-opened`."""

    made: ExitApproved | LockOpened | CloseSigned
