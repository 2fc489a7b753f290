"""A node's acknowledgement of the current roster epoch, by itself or on its owner's command."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.finality import acknowledged_loser, has_signed_higher_rival
from cluster.protocol.members.history import History
from cluster.protocol.members.statements import ACKNOWLEDGEMENT
from cluster.protocol.messages.codec import Identity
from cluster.protocol.records.members import LinkRecord, LinkSigned


def acknowledge_if_safe(
    history: History, signed: Iterable[LinkSigned], identity: Identity, turn: Turn
) -> None:
    """Acknowledge the current epoch, unless this node has acknowledged a rival or signed one that could win."""
    if identity.public not in history.unacknowledged() or acknowledged_loser(history, identity.public):
        return
    if not has_signed_higher_rival(history.current, signed, history.epochs):
        _acknowledge(history, identity, turn)


def acknowledge_for_owner(
    epoch_id: bytes, history: History, signed: Iterable[LinkSigned], identity: Identity, turn: Turn
) -> None:
    """Acknowledge the current epoch despite an acknowledged rival. Raise ValueError if that is not what it lacks."""
    if epoch_id != history.current.id:
        raise ValueError("this node has other members by now; see `assent member list`")
    if acknowledged_loser(history, identity.public) is None:
        raise ValueError("this node is not bound to a rival of its member list; see `assent member list`")
    if has_signed_higher_rival(history.current, signed, history.epochs):
        raise ValueError(
            "this node has signed a change that can still displace this one; try again after a later change"
        )
    _acknowledge(history, identity, turn)


def _acknowledge(history: History, identity: Identity, turn: Turn) -> None:
    link = history.links[history.current.id]
    own = history.signatures.sign(ACKNOWLEDGEMENT, history.current.id, identity)
    turn.store(LinkRecord(turn.now.wall_ms, replace(link, acknowledgements=(*link.acknowledgements, own))))
