"""Answers a client's requests about the host, and asks peers to close the channels whose records are all lost."""

from __future__ import annotations

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.notekeeping import Notekeeper
from cluster.features.channels.host.peers import Talk
from cluster.features.channels.host.point_search import PointSearch
from cluster.features.channels.host.requests import check_address, check_host
from cluster.features.channels.host.rollback import (
    ASK_AGAIN_MS,
    ERROR_AFTER_MS,
    PLEASE_CLOSE,
    stateless_reestablish,
)
from cluster.features.channels.host.succession import Succession
from cluster.features.channels.host.troubles import Trouble, shown
from cluster.features.channels.protocol.host_requests import (
    HostAnswer,
    HostAsks,
    NameHost,
    NotedChannel,
    RecoverChannels,
    SetAddress,
)
from cluster.features.channels.protocol.hosts import MAX_NOTES
from cluster.features.channels.protocol.requests import UNLESS_RESTORED
from cluster.protocol.messages.codec import Message
from lightning.bolt3 import wire_channel_id
from lightning.notes import ChannelNote
from lightning.values import Refusal
from lightning.wire import messages as wire

_KEY = b"asked"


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
