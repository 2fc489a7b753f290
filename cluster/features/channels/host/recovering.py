"""Answers a client's requests about the host, and asks peers to close the channels whose records are all lost."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.features.channels.host.peering.notekeeping import Notekeeper
from cluster.features.channels.host.peers import Talk
from cluster.features.channels.host.recovery.rollback import (
    ASK_AGAIN_MS,
    ERROR_AFTER_MS,
    PLEASE_CLOSE,
    stateless_reestablish,
)
from cluster.features.channels.host.recovery.succession import Succession
from cluster.features.channels.host.requests import check_address, check_host
from cluster.features.channels.host.troubles import Trouble, shown
from cluster.features.channels.protocol.clients.host_requests import (
    HostAnswer,
    HostAsks,
    NameHost,
    NotedChannel,
    RecoverChannels,
    SetAddress,
)
from cluster.features.channels.protocol.clients.requests import UNLESS_RESTORED
from cluster.features.channels.protocol.members.hosts import MAX_NOTES
from cluster.features.channels.protocol.members.orders import MAX_ALIKE
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces, Nonces
from cluster.protocol.messages.codec import Message
from lightning.bolt3 import wire_channel_id
from lightning.book import BookHeader
from lightning.notes import ChannelNote
from lightning.values import Refusal
from lightning.views import ChannelView, Claim, ClaimKind
from lightning.wire import messages as wire

_KEY = b"asked"

AGAIN_MS = 3_600_000
"""After how long a request repeats a search that has failed."""

_NO_BOOK = Refusal(Trouble.NO_BOOK, "none of the host's books fits that commitment")


class Recovery:
    """The requests about one wallet's host. Members find and sweep our outputs by themselves, whoever closes."""

    def __init__(self, wallet: WalletParts, succession: Succession, notes: Notekeeper) -> None:
        self._wallet, self._succession, self._notes = wallet, succession, notes
        self._shelf = wallet.shelves.add("recovery", bool)
        self._asked: dict[bytes, tuple[Talk, int]] = {}
        """By channel, where and when the peer was last asked."""
        self._told: set[bytes] = set()
        self.peers: dict[bytes, str] = {}
        """The peers that have yet to close, with their addresses."""
        self.search = PointSearch(wallet, self._lost_channels)

    def answer(self, asks: HostAsks, message: Message) -> HostAnswer:
        """Carry out a client's request, and return this coordinator's account."""
        succession, refused = self._succession, None
        try:
            self._wallet.suspended.check_request(message.header.sender, asks)
            self._carry_out(asks, message)
        except Refusal as refusal:
            refused = shown(refusal)
        asked, lock = succession.asked, succession.identity()
        trouble = succession.taker.trouble or self._notes.conflict()
        approved = (
            i for i, it in succession.accounts.items() if any(a.change == asked for a in it.approvals)
        )
        return HostAnswer(
            appointment=succession.term.appointment,
            is_host=self._wallet.log.leads,
            asked=asked,
            shown=tuple(succession.knowing(asked)) if asked else (),
            approved=tuple(sorted(approved)),
            node_id=None if lock is None else lock[:33],
            channels=tuple(self._describe(*noted) for noted in self._notes.noted().items())[:MAX_NOTES],
            trouble=None if trouble is None else shown(trouble),
            refused=refused,
        )

    def run(self) -> None:
        """Ask each connected peer to close, until the members see the funding coin spent."""
        wallet, self.peers = self._wallet, {}
        if _KEY not in self._shelf.open or not wallet.log.leads or not self._is_lost():
            return
        for note in self._notes.noted():
            view = wallet.members.view(note.channel)
            if view is None or not view.closing_height:
                self.peers[note.peer] = note.address or self.peers.get(note.peer, "")
                if (connection := wallet.peers.connection(note.peer)) is not None:
                    self._ask(note, connection.talk(wire_channel_id(note.txid, note.vout)))

    def check_not_lost(self) -> None:
        """Raise Refusal if the wallet's log can never go on."""
        if self._is_lost():
            raise Refusal(
                Trouble.LOST,
                "the members have lost their records, so this wallet opens no more channels",
                "get the coins back with `assent channel recover`, and make a new channel wallet",
            )

    def _carry_out(self, asks: HostAsks, message: Message) -> None:
        if isinstance(asks, NameHost):
            self._succession.ask_owners(asks.change, message.signed)
        elif isinstance(asks, SetAddress):
            check_host(self._wallet)
            check_address(asks.address)
            self._notes.set_address(asks.channel, asks.address)
        elif isinstance(asks, RecoverChannels):
            check_host(self._wallet)
            self._check_lost()
            self.search.repeat()
            if _KEY not in self._shelf.open:
                self._shelf.put(True, _KEY, is_open=True)
        else:
            self.check_not_lost()

    def _is_lost(self) -> bool:
        """Return True if fewer than t members can open an exit lock. More than f say so, so one of them is honest."""
        group = self._wallet.group
        return sum(account.is_lost for account in self._succession.accounts.values()) > group.n - group.t

    def _lost_channels(self) -> list[bytes]:
        return [note.channel for note in self._notes.noted()] if self._is_lost() else []

    def _check_lost(self) -> None:
        # A peer that hears of a loss may publish a revoked state, so an exit is better as long as there is one.
        group, accounts = self._wallet.group, self._succession.accounts
        if self._is_lost():
            return
        if len(accounts) < group.t:
            raise self._wallet.members.too_few(group.t, accounts)
        raise Refusal(
            Trouble.NOT_LOST,
            "enough members may still have their records",
            "start all of them, and close each channel with "
            f"`assent channel close ID --force`, {UNLESS_RESTORED}",
        )

    def _ask(self, note: ChannelNote, talk: Talk) -> None:
        now_ms, key = self._wallet.context.now_ms, self._wallet.group.key
        talk.inbox.clear()
        asked = self._asked.get(note.channel)
        if asked is None or asked[0] is not talk:
            talk.send(stateless_reestablish(talk, note.txid, key))
            self._asked[note.channel] = talk, now_ms
            self._told.discard(note.channel)
        elif now_ms - asked[1] >= ASK_AGAIN_MS:
            talk.connection.hang_up()
        elif now_ms - asked[1] >= ERROR_AFTER_MS and note.channel not in self._told:
            talk.send(wire.Error(talk.channel_id, PLEASE_CLOSE))
            self._told.add(note.channel)

    def _describe(self, note: ChannelNote, keepers: list[int]) -> NotedChannel:
        wallet, trouble = self._wallet, None
        if note.peer in self.peers and wallet.peers.connection(note.peer) is None:
            failure = wallet.peers.failures.get(note.peer)
            if failure or not note.address:
                reason = (
                    f"cannot reach the peer at {note.address}: {failure}"
                    if failure
                    else "no address is known"
                )
                advice = f"set one with `assent channel address {note.channel.hex()[:12]} HOST:PORT`"
                trouble = shown(Refusal(Trouble.PEER_UNREACHABLE, f"{reason}", f"{advice}"))
        view = wallet.members.view(note.channel)
        if (unfound := self.search.trouble(view)) is not None:
            trouble = shown(unfound)
        return NotedChannel(note, tuple(keepers), note.channel in self._asked, view, trouble)


# Finds the per-commitment point of our own mined commitment, after all records are lost.
#
# The point is in the channel's book. A note names no book and the host sees no chain, so it shows the members the
# points of all its books, lowest numbers first. A member keeps the one that fits the mined outputs, and then claims
# as usual.


class PointSearch:
    """The search for one wallet. `lost` returns the ids of the channels that no log will ever place."""

    def __init__(self, wallet: WalletParts, lost: Callable[[], Iterable[bytes]]) -> None:
        self._wallet, self._lost = wallet, lost
        self._tried: dict[bytes, dict[bytes, int]] = {}
        """By channel and book, the number of points that the members have been shown."""
        self._shown_ms = 0
        self.worker = Worker(self._choose)

    def repeat(self) -> None:
        """Forget searches that ended long ago. The fitting point may have reached no honest member that still runs."""
        if not self.worker.is_busy and self._wallet.context.now_ms - self._shown_ms >= AGAIN_MS:
            self._tried.clear()

    def trouble(self, view: ChannelView | None) -> Refusal | None:
        """Return why the coins of a mined commitment are not found, or None unless the search has failed."""
        if view is None or not view.is_unplaced:
            return None
        return self.worker.trouble if self._untried(view.channel) else _NO_BOOK

    def _untried(self, channel_id: bytes) -> list[tuple[int, BookHeader]]:
        books, tried = self._wallet.context.books, self._tried.get(channel_id, {})
        starts = ((tried.get(it.id, 0), it) for it in (books.headers(self._wallet.group) if books else ()))
        return [(start, header) for start, header in starts if not start >> header.bits]

    def _choose(self) -> Action | None:
        due: list[tuple[int, BookHeader, ChannelView]] = []
        for view in filter(None, map(self._wallet.members.view, self._lost())):
            if view.is_unplaced:
                due += [(start, header, view) for start, header in self._untried(view.channel)]
            else:  # members do not store the point, so the search begins again if they restart
                self._tried.pop(view.channel, None)
        return partial(self._show, *min(due, key=lambda each: each[0])) if due else None

    def _show(self, start: int, header: BookHeader, view: ChannelView) -> Job[None]:
        wallet, book = self._wallet, self._wallet.book(header.id)
        assert view.closing_txid is not None  # the view is unplaced
        # A member notes a fitting point before it refuses the fee of 0, so it makes no nonce.
        claim = partial(Claim, view.channel, ClaimKind.DELAYED, view.closing_txid, 0)
        signers, end = tuple(range(wallet.group.t)), min(start + MAX_ALIKE, 1 << header.bits)
        orders = [AskClaimNonces(claim(point=book.point(number)), signers) for number in range(start, end)]
        for answers in (yield from wallet.rounds.ask_each(orders, Nonces, need=wallet.group.n)):
            if len(judged := answers.refused.keys() - answers.waiting) <= wallet.group.f:
                raise wallet.members.too_few(wallet.group.f + 1, judged)
        self._tried.setdefault(view.channel, {})[header.id] = end
        self._shown_ms = wallet.context.now_ms
