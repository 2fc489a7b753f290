"""The rules for naming the members who pre-sign our next commitment, and its exit lock."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from lightning.book import BookHeader, Purpose, check_proven
from lightning.group import Group
from lightning.log.state import Channel, Signers
from lightning.log.steps import NamedSigners
from lightning.log.tags import Tag
from lightning.values import Refusal


def check_signer_ids(group: Group, ids: Sequence[int]) -> None:
    """Raise Refusal unless `ids` are t or more members in ascending order."""
    if len(ids) < group.t or list(ids) != sorted(set(ids)) or ids[-1] >= group.n:
        raise Refusal(Tag.SIGNERS, f"the signers must be {group.t} or more members in ascending order")


def checked_signers(group: Group, book: BookHeader, named: NamedSigners, number: int) -> Signers:
    """Return the signers if they name exit lock `number` of the book, which is the next unused one."""
    check_signer_ids(group, named.ids)
    if number >> book.bits:
        raise Refusal(Tag.BOOK_USED_UP, "the channel's book has no exit lock left", "close the channel")
    check_next_lock(named.exit_lock.lock.number, number)
    check_proven(book, group.key, Purpose.EXIT, named.exit_lock)
    return Signers(named.ids, named.exit_lock.lock)


def check_next_lock(named: int, unused: int) -> None:
    """Raise Refusal for any lock but the next. One lock for two commitments would complete the revoked one too."""
    if named != unused:
        raise Refusal(Tag.SIGNERS, f"the next unused exit lock is {unused}, not {named}")


def rename(group: Group, channel: Channel, named: NamedSigners) -> Channel:
    """Return the channel with new signers and the next exit lock."""
    number = channel.next_signers.exit_lock.number + 1
    return replace(channel, next_signers=checked_signers(group, channel.proposal.book, named, number))
