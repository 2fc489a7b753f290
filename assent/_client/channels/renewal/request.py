"""A requested renewal, and whether an existing successor answers it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from assent._client.channels.dealing.sizes import BookSize
from assent._client.channels.opening.opening import Opening
from assent._client.channels.peers import Peer
from assent._client.channels.successors.finding import Successor
from assent._client.payments.fees import Fee
from cluster.errors import UsageError
from cluster.protocol.requests.service.channel_results import Channel, ChannelPhase, short_id
from policy.profile.wording import sats

__all__ = ["Renewal", "check_fits"]


@dataclass(frozen=True, slots=True)
class Renewal:
    """A requested renewal. What is None, and a `book` without bits, is as last asked, or as in the old channel.

    Attributes:
        opening: returns how to open a channel with this peer and amount.
        again: open a successor although the last one, or the old channel, has closed.
    """

    prefix: str
    amount_sats: int | None
    we_fund: bool | None
    book: BookSize
    fee: Fee
    opening: Callable[[Peer, int], Opening]
    again: bool = False


def check_fits(asked: Renewal, old: Channel, successor: Successor, new: Channel | None) -> None:
    """Raise UsageError if the command asks for another successor than the one that exists."""
    name, wanted_sats, bits = (
        successor.id.hex()[:12],
        asked.amount_sats or successor.sats,
        new.book_bits if new else 0,
    )
    fits = wanted_sats == successor.sats or (not successor.we_fund and wanted_sats < successor.sats)
    book = f" with a book of {bits} bits" if bits and bits < (asked.book.bits or 0) else ""
    if fits and not book and asked.we_fund in {None, successor.we_fund}:
        return
    subject, advice = f"channel {short_id(old)}", f"run `assent channel renew {name}` to change that one"
    if old.phase is ChannelPhase.OPEN:
        subject, advice = "it", f"finish with `assent channel renew {short_id(old)}`, then {advice}"
    raise UsageError(
        f"{subject} already has the successor {name} of {sats(successor.sats)}{book}; {advice}",
        code="conflicting-options",
    )
