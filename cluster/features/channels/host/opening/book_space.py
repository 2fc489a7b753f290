"""Makes space for an accepted dealer's book, since any client can fill the host with books that no member accepts."""

from __future__ import annotations

from collections.abc import Callable

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.requests import MAX_BOOKS
from lightning.book import BookHeader
from lightning.log.steps import Open
from lightning.values import Refusal


def check_place(wallet: WalletParts) -> None:
    """Raise Refusal if the host keeps no further unused book."""
    if len(wallet.unused_books()) >= MAX_BOOKS:
        raise Refusal(Trouble.TOO_MANY, f"the host has {MAX_BOOKS} unused books, which is the limit")


def make_space(wallet: WalletParts, dealer: bytes, check: Callable[[], None]) -> None:
    """If the members accept `dealer`, delete unusable books, newest first, while `check` raises Refusal."""
    books = wallet.context.books
    assert books is not None
    for header in reversed(_unusable(wallet)) if dealer in (wallet.members.dealers() or ()) else ():
        try:
            check()
            return
        except Refusal:
            books.delete(wallet.group, header.id)


def shown_books(wallet: WalletParts) -> tuple[BookHeader, ...]:
    """Return the unused books. A full list omits those that would give way, or no client would deal another."""
    unused = wallet.unused_books()
    omitted = _unusable(wallet) if len(unused) >= MAX_BOOKS else ()
    return tuple(header for header in unused if header not in omitted)[:MAX_BOOKS]


def _unusable(wallet: WalletParts) -> list[BookHeader]:
    # To a host that is behind, the book of an open channel looks unused.
    if not wallet.log.is_current or wallet.log.may_be_behind or not wallet.members.dealers():
        return []
    steps = () if wallet.records.pending is None else wallet.records.pending.steps
    proposals = *wallet.reserved(), *(step.proposal for step in steps if isinstance(step, Open))
    coming = {proposal.book.id for proposal in proposals}
    named = {dealer for report in wallet.members.reports().values() for dealer in report.dealers or ()}
    return [book for book in wallet.unused_books() if book.dealer not in named and book.id not in coming]
