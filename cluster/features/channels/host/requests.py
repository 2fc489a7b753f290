"""Takes clients' requests. Each is checked as far as the host can, and stored; the channel's workers do the rest."""

from __future__ import annotations

import re
from functools import partial

from cluster.features.channels.host.closing import rival_closes
from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.opening import book_space, opening, proposals
from cluster.features.channels.host.ports import Books
from cluster.features.channels.host.records import Closing, Note, Opening, store
from cluster.features.channels.host.recovery.rollback import check_current
from cluster.features.channels.host.status.status import phase_of
from cluster.features.channels.host.troubles import WITH_FORCE, Trouble, shown
from cluster.features.channels.protocol.clients.books import CheckSpace, ReserveBook
from cluster.features.channels.protocol.clients.closes import CLOSE_VSIZE, is_left_to_peer, payable_sats
from cluster.features.channels.protocol.clients.requests import (
    BookPiece,
    CloseChannel,
    FundChannel,
    OpenChannel,
    PieceTaken,
    TryChannel,
)
from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.protocol.messages.codec import Message
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.book import check_header
from lightning.log.opening import check_point
from lightning.log.state import Stage
from lightning.log.tags import Tag
from lightning.values import MAX_CHANNELS, Refusal

_ADDRESS = re.compile(r"([A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+\]):([0-9]{1,5})")
_REMEMBERED_REQUESTS = 16
_MAX_CLOSE_BYTES = 1_024


def check_host(wallet: WalletParts) -> None:
    """Raise Refusal unless this coordinator is the one that speaks to the wallet's peers."""
    if not wallet.log.leads:
        raise Refusal(
            Trouble.NOT_HOST,
            "this coordinator is not the wallet's host, or no longer",
            "it can only close by force",
        )
    if wallet.context.books is None:
        raise Refusal(NOT_READY, "the host is starting", "try again shortly")


def about_books(wallet: WalletParts, asked: BookPiece | CheckSpace | ReserveBook, client: bytes = b"") -> int:
    """Carry out a request about books. For a piece, return the offset of the next."""
    check_host(wallet)
    books = wallet.context.books
    assert books is not None
    if isinstance(asked, BookPiece):
        return _add_piece(wallet, books, asked)
    if isinstance(asked, CheckSpace):
        check = partial(books.check_space, wallet.group, asked.bits, asked.count)
        book_space.make_space(wallet, client, check)
        check()
    else:
        _reserve(wallet, asked)
    return 0


def answer_briefly(wallet: WalletParts, piece: BookPiece, client: bytes) -> PieceTaken:
    """Store a piece of a book. The largest has 16,513, so this must not depend on the channels."""
    try:
        wallet.suspended.check(client)
        return PieceTaken(about_books(wallet, piece))
    except Refusal as refusal:
        return PieceTaken(refused=shown(refusal))


def _reserve(wallet: WalletParts, asked: ReserveBook) -> None:
    shelf, unused = wallet.reserved_books, {header.id for header in wallet.unused_books()}
    if asked.book not in unused:
        raise Refusal(Trouble.NO_BOOK, "another channel has just taken the book", "run this command again")
    if shelf.open.get(asked.book) != asked:
        if ended := [key for key, each in shelf.open.items() if key not in unused or each.peer == asked.peer]:
            shelf.drop(*ended)
        shelf.put(asked, asked.book, is_open=True)


def _add_piece(wallet: WalletParts, books: Books, piece: BookPiece) -> int:
    if not piece.is_inner:  # an inner piece only continues an upload with the same header
        _admit(wallet, books, piece)
    return books.add_piece(wallet.group, piece.header, piece.offset, piece.data)


def _admit(wallet: WalletParts, books: Books, piece: BookPiece) -> None:
    group, state = wallet.group, wallet.records.state
    check_header(piece.header, group.network, group.key)
    is_in_use = any(channel.proposal.book == piece.header for channel in state.channels)
    if piece.header.id in state.used_ids and not is_in_use:
        raise Refusal(Tag.ONCE, "this book has served a channel", "deal a new one")
    if is_in_use or piece.header in wallet.unused_books():
        return
    book_space.make_space(wallet, piece.header.dealer, partial(book_space.check_place, wallet))
    book_space.check_place(wallet)
    if piece.data and not piece.offset:
        book_space.make_space(
            wallet, piece.header.dealer, partial(books.check_space, group, piece.header.bits, 1)
        )


def check_may_open(wallet: WalletParts, asked: OpenChannel | TryChannel) -> None:
    """Raise Refusal if a channel plainly cannot be opened, whatever the books."""
    check_host(wallet)
    _check_peer(wallet, asked)
    if sum(not note.ended for note in wallet.records.notes.values()) >= MAX_CHANNELS:
        raise Refusal(
            Trouble.TOO_MANY, f"the wallet has {MAX_CHANNELS} channels, which is the limit", "close one"
        )
    if wallet.context.is_settled and len(wallet.members.awake()) < wallet.group.w:
        raise wallet.log.obstacle()


def open_channel(wallet: WalletParts, asked: OpenChannel, message: Message) -> None:
    """Store a request for a channel, unless it plainly cannot succeed."""
    records, context, channel_id = wallet.records, wallet.context, message.header.request_id
    if channel_id in records.notes or channel_id in records.state.used_ids:
        return
    if any(key[:16] == channel_id[:16] for key in records.notes):  # two clients renew one channel
        raise Refusal(
            Tag.ONCE, "another command has asked for this channel", "run this one again to follow it"
        )
    check_may_open(wallet, asked)
    proposals.free_books(wallet, asked.peer)
    request = Opening(message.signed, asked.closing_index, context.turn.now.wall_ms + opening.OPENING_MS)
    address = _address_in_use(wallet, asked.peer) or asked.address
    note = Note(channel_id, asked.peer, asked.sats, we_fund=True, address=address, opening=request)
    wallet.peers.failures.pop(asked.peer, None)
    store(context.turn, wallet.group.wallet_id, note)


def _address_in_use(wallet: WalletParts, peer: bytes) -> str:
    """Return the address of a connected peer, or "".

    A new one would not be tried, and a mistake in it would cut off all of the peer's channels after a restart.
    """
    notes = wallet.records.notes.values() if wallet.peers.connection(peer) else ()
    known = [note.address for note in notes if note.peer == peer and note.address and not note.ended]
    return known[-1] if known else ""


def fund_channel(hosted: Hosted, asked: FundChannel) -> None:
    """Hand the client's transaction to the opening that waits for it."""
    if hosted.fund is not None and hosted.fund.unsigned_tx == asked.unsigned_tx:
        return
    if hosted.accepted is not None and hosted.fund is None:
        hosted.fund = opening.funding_step(hosted, hosted.accepted, asked.unsigned_tx)
    elif not opening.is_funded_by(hosted, asked.unsigned_tx):
        raise _wrong_phase(hosted, "takes no funding transaction")


def cancel_channel(hosted: Hosted) -> None:
    """Give up a channel that is not funded. Members agree only if they have not signed its funding."""
    check_host(hosted.wallet)
    phase = phase_of(hosted)
    if phase is ChannelPhase.FAILED:
        return
    is_ours = phase is ChannelPhase.PENDING and hosted.note.we_fund
    if not is_ours and phase not in {ChannelPhase.NEGOTIATING, ChannelPhase.NEEDS_FUNDING}:
        raise _wrong_phase(hosted, "can no longer be cancelled; close it instead")
    hosted.amend(is_cancelled=True, trouble=None)


def close_channel(hosted: Hosted, asked: CloseChannel, message: Message) -> None:
    """Store a request to close. A later one can raise the fee, or close by force after all."""
    note, header, phase = hosted.note, message.header, phase_of(hosted)
    if header.request_id in note.close_requests or phase in {ChannelPhase.CLOSED, ChannelPhase.FORCE_CLOSING}:
        return
    if hosted.logged is None or not hosted.logged.ours:
        raise _wrong_phase(hosted, "holds no coins to close")
    if len(message.signed.letter) > _MAX_CLOSE_BYTES:  # it is stored with those of other clients
        raise Refusal(Trouble.BAD_REQUEST, f"the request is longer than {_MAX_CLOSE_BYTES:,} bytes")
    check_current(hosted)
    request = Closing(message.signed, header.expires_at_ms, asked.fee_sats)
    requests = (*note.close_requests, header.request_id)[-_REMEMBERED_REQUESTS:]
    if not asked.force:
        _check_mutual(hosted, asked.fee_sats, header.sender)
    hosted.close.refusals.pop(header.sender, None)
    if asked.force or not note.mutual_tx or asked.fee_sats > note.paid_sats:
        changes = rival_closes.stored_with(note, request, force=asked.force)
        if changes.get("closing"):
            hosted.close.unanswered = 0
        hosted.amend(close_requests=requests, trouble=None, **changes)


def _check_peer(wallet: WalletParts, asked: OpenChannel | TryChannel) -> None:
    try:
        check_point(asked.peer, Tag.TERMS)
    except Refusal:
        raise Refusal(Trouble.BAD_REQUEST, "the peer's node id is not a public key") from None
    if asked.peer == wallet.context.node_id:
        raise Refusal(Trouble.BAD_REQUEST, "the peer's node id is the host's own")
    check_address(asked.address)


def check_address(text: str) -> None:
    """Raise Refusal unless this is a peer's `HOST:PORT`."""
    address = _ADDRESS.fullmatch(text)
    if address is None or not 0 < int(address[2]) < 2**16:
        raise Refusal(Trouble.BAD_REQUEST, "the peer's address must have the form HOST:PORT")


def _check_mutual(hosted: Hosted, fee_sats: int, client: bytes) -> None:
    check_host(hosted.wallet)
    channel, wallet = hosted.channel, hosted.wallet
    # Another client's forced close is no obstacle until members agree to it.
    has_forced = any(each.client == client for each in hosted.note.forced_closes)
    is_agreed = hosted.note.exit_tx or wallet.members.exiting(hosted.id) > wallet.group.f
    if channel.stage is not Stage.FUNDED or has_forced or is_agreed:
        raise _wrong_phase(hosted, f"cannot be closed together with the peer; wait, or close it {WITH_FORCE}")
    most_sats = payable_sats(channel)
    if fee_sats > most_sats and not is_left_to_peer(channel, fee_sats):
        raise Refusal(
            Tag.MUTUAL_FEE,
            f"the fee is {fee_sats:,} sat, and our balance can pay {most_sats:,}",
            f"give --fee {most_sats // CLOSE_VSIZE}sat/vB or less",
        )


def _wrong_phase(hosted: Hosted, consequence: str) -> Refusal:
    return Refusal(Trouble.WRONG_PHASE, f"the channel is {phase_of(hosted)}, so it {consequence}")
