"""Finds out whether the members and the peer would agree to a channel. It uses no book, key index or record.

The peer gets an offer with discarded keys, which is then withdrawn. An odd TLV record marks it, so that an Assent peer
uses no book for it either.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from cluster.features.channels.host import requests
from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.features.channels.host.opening import opening, proposals
from cluster.features.channels.host.peers import Connection
from cluster.features.channels.host.records import Note, Opening
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.requests import TRIAL_RUNS, TryChannel
from cluster.features.channels.protocol.members.orders import Done, TryProposal
from cluster.protocol.messages.codec import Message
from curve import SecretScalar
from lightning.book import MIN_BITS, BookHeader
from lightning.log.opening import check_first_balances
from lightning.log.state import Proposal
from lightning.terms import Basepoints
from lightning.values import Refusal
from lightning.wire import messages as wire

_REMEMBERED = 16


class Trials:
    """Runs one trial at a time. A client repeats its request until it gets the result."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet = wallet
        self._running: tuple[TryChannel, Message] | None = None
        self._results: dict[bytes, Refusal | None] = {}
        self.worker = Worker(self._choose)

    def peers(self) -> dict[bytes, str]:
        """Return the peer that is being tried, with its address."""
        return {} if self._running is None else {self._running[0].peer: self._running[0].address}

    def ask(self, asked: TryChannel, message: Message) -> None:
        """Start the trial if none runs. Raise Refusal unless it has passed."""
        request_id = message.header.request_id
        if request_id not in self._results:
            requests.check_may_open(self._wallet, asked)
            self._running = self._running or (asked, message)
            raise Refusal(TRIAL_RUNS, "the members or the peer have not answered yet")
        if (refusal := self._results[request_id]) is not None:
            raise Refusal(refusal.tag, refusal.why, refusal.advice)

    def _choose(self) -> Action | None:
        return None if self._running is None else partial(self._run, *self._running)

    def _run(self, asked: TryChannel, message: Message) -> Job[None]:
        try:
            yield from _try_twice(self._wallet, asked, message)
            self._results[message.header.request_id] = None
        except Refusal as refusal:
            self._results[message.header.request_id] = refusal
        finally:
            self._running, self._results = None, dict(list(self._results.items())[-_REMEMBERED:])


def _try_twice(wallet: WalletParts, asked: TryChannel, message: Message) -> Job[None]:
    try:
        yield from _try(wallet, asked, message)
    except Refusal as refusal:
        if refusal.tag != Trouble.INTERRUPTED:
            raise
        yield from _try(wallet, asked, message)


def _try(wallet: WalletParts, asked: TryChannel, message: Message) -> Job[None]:
    turn = wallet.context.turn
    request = Opening(message.signed, 0, turn.now.wall_ms + opening.OPENING_MS)
    note = Note(turn.random(), asked.peer, asked.sats, we_fund=True, address=asked.address, opening=request)
    hosted, was_connected = Hosted(wallet, note), wallet.peers.connection(asked.peer) is not None
    wallet.peers.failures.pop(asked.peer, None)
    connection = yield from opening.connect(hosted)
    try:
        proposal = yield from _ask_members(hosted, asked, message)
        if asked.offers:
            yield from _ask_peer(hosted, connection, proposal)
    finally:
        # An opening keeps the stored address of a peer that is connected, and this connection does not prove that one.
        stored = (
            it.address for it in wallet.records.notes.values() if it.peer == asked.peer and not it.ended
        )
        if not was_connected and set(stored) - {"", asked.address}:
            connection.hang_up()


def _ask_members(hosted: Hosted, asked: TryChannel, message: Message) -> Job[Proposal]:
    """Return the proposal, or raise the members' refusal."""
    wallet = hosted.wallet
    need = wallet.group.w
    undealt = BookHeader(bytes(32), MIN_BITS, bytes(32), message.header.sender, bytes(64))
    for book in [undealt] if asked.deals else proposals.free_books(wallet, asked.peer):
        proposal = proposals.draft(wallet, hosted.note, book, proposals.free_closing_index(wallet))
        check_first_balances(proposal)
        order = TryProposal(proposal, message.signed)
        answers = yield from wallet.rounds.ask(order, Done, need=need)
        if len(answers.good) >= need:
            return proposal
        if (refusal := wallet.rounds.failure(answers, need)).tag != proposals.DEALER_TAG:
            break
    raise refusal


def _ask_peer(hosted: Hosted, connection: Connection, proposal: Proposal) -> Job[None]:
    """Offer the terms with keys that nobody keeps, and withdraw the offer. Nothing is signed before a funding."""
    random = hosted.wallet.context.turn.random
    talk = connection.talk(random())
    try:
        yield from opening.exchange_terms(hosted, talk, proposal, *discarded_keys(random), is_trial=True)
    finally:
        if talk.trouble is None:
            talk.send(wire.Error(talk.channel_id, b"this offer was a trial"))
        connection.talks.pop(talk.channel_id, None)


def discarded_keys(random: Callable[[], bytes]) -> tuple[Basepoints, bytes, bytes]:
    """Return basepoints, a first point and a nonce whose secrets nobody keeps."""
    first_point, nonce1, nonce2, *keys = (
        SecretScalar.from_bytes(random()).point().to_bytes() for _ in range(8)
    )
    return Basepoints(*keys), first_point, nonce1 + nonce2


def judge_offer(wallet: WalletParts, proposal: Proposal) -> Job[None]:
    """Raise what the members would refuse a peer's offer with."""
    need = wallet.group.w
    answers = yield from wallet.rounds.ask(TryProposal(proposal, None), Done, need=need)
    if len(answers.good) < need:
        raise wallet.rounds.failure(answers, need)
