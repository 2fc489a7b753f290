"""The entries on top of a member's certified state that other members have acknowledged, rivals included.

They are not stored, since each fellow shows them again. Nobody signs an entry itself, so one counts only with an
acknowledgement, and only each member's first: a hostile fellow can neither crowd out another's nor fill the memory.
"""

from __future__ import annotations

from dataclasses import dataclass

from cluster.features.channels.protocol.members.exchange import ShownEntry
from lightning.group import Group
from lightning.log import validator
from lightning.log.certificates import certificate_of, check_ack
from lightning.log.events import Acknowledged
from lightning.log.state import State
from lightning.log.steps import Ack, Entry


@dataclass(frozen=True, slots=True)
class Shown:
    """A valid entry, the state after it, and acknowledgements by different members."""

    entry: Entry
    state: State
    acks: tuple[Ack, ...]

    def item(self, group: Group) -> ShownEntry:
        """Return what shows the entry to a fellow."""
        return ShownEntry(self.entry, certificate_of(group, self.entry, self.state, self.acks))


def acked_by(entries: tuple[Shown, ...]) -> set[int]:
    """Return the members that have acknowledged any of the entries."""
    return {ack.member for each in entries for ack in each.acks}


def with_own(entries: tuple[Shown, ...], pending: Acknowledged | None) -> tuple[Shown, ...]:
    """Return the entries together with the one that this member has acknowledged."""
    if pending is None or pending.ack.member in acked_by(entries):
        return entries
    return _joined(entries, Shown(pending.entry, pending.state, (pending.ack,)))


def with_shown(group: Group, state: State, entries: tuple[Shown, ...], item: ShownEntry) -> tuple[Shown, ...]:
    """Return the entries with what a fellow shows, or the same object. Raise Refusal if that is not valid."""
    known = acked_by(entries)
    acks = tuple({ack.member: ack for ack in item.acked.acks if ack.member not in known}.values())
    if not acks or item.entry.height != state.height + 1:
        return entries
    after = validator.replay(group, state, item.entry)
    subject = certificate_of(group, item.entry, after, ())
    for ack in acks:
        check_ack(group, subject, ack)
    return _joined(entries, Shown(item.entry, after, acks))


def _joined(entries: tuple[Shown, ...], new: Shown) -> tuple[Shown, ...]:
    acks = tuple(ack for each in entries if each.entry == new.entry for ack in each.acks)
    return (
        *(each for each in entries if each.entry != new.entry),
        Shown(new.entry, new.state, acks + new.acks),
    )
