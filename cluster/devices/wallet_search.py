"""A client looks for the wallets of its cluster at every coordinator, and believes what their members signed.

A backup that a coordinator shows is read as one from a file. How many addresses are used, the nodes say in letters of
their own that are not old: a coordinator could have the client hand out used ones, or some that nobody looks at.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message, decode, encode, open_inner
from cluster.messages.held import HeldList, HeldWalletId
from cluster.messages.kinds import (
    Kind,
    NodeStatus,
    OpenList,
    SignedMessage,
    Status,
    StatusQuery,
    WalletShown,
)
from cluster.messages.states import Told
from cluster.requests.approvals import CLOCK_SKEW_MS
from cluster.roster.roster import Roster
from cluster.wallets.backup import VERSION, Backup, BackupError, in_order, judged, others_of
from cluster.wallets.charter import Charter
from cluster.wallets.used import vouched_indexes
from cluster.wallets.wallet import Wallet

MAX_FETCHED = 8
"""So many wallets are asked for at once, of each coordinator."""

Shown = tuple[Charter, WalletShown]


@dataclass(slots=True)
class WalletSearch:
    """What coordinators (identity keys) answer to one question; those `behind` are of release 1, and do not know it."""

    roster: Roster
    question: bytes
    coordinators: tuple[bytes, ...]
    behind: set[bytes] = field(default_factory=set)
    _listed: dict[bytes, tuple[bytes, ...]] = field(default_factory=dict)
    _shown: dict[bytes, dict[bytes, Shown | None]] = field(default_factory=dict)
    _used: dict[bytes, dict[bytes, HeldWalletId]] = field(default_factory=dict)

    @property
    def answered(self) -> bool:
        """Whether any coordinator has said which wallets there are, or that it does not know the question."""
        return bool(self.behind or self._listed)

    @property
    def is_whole(self) -> bool:
        """Whether every coordinator has answered, and has shown what it listed."""
        have = self.behind | self._listed.keys()
        return have == set(self.coordinators) and not any(self._missing(one) for one in self._listed)

    @property
    def listed(self) -> frozenset[bytes]:
        """The ids of the wallets that there are, as coordinators say."""
        return frozenset().union(*self._listed.values())

    def ask(self, turn: Turn) -> None:
        """Ask every coordinator that knows the question which wallets there are, and for what it has not shown."""
        for coordinator in self.coordinators:
            if coordinator not in self.behind:
                turn.send(Kind.STATUS_QUERY, coordinator, StatusQuery("wallets"), request_id=self.question)
                self._fetch(self._missing(coordinator)[:MAX_FETCHED], coordinator, turn)

    def receive(self, message: Message, turn: Turn) -> None:
        """An answer; BadMessage when it proves nothing."""
        coordinator = message.header.sender
        match message.body:
            case OpenList(wallets=wallets) if coordinator not in self._listed:
                self._listed[coordinator] = wallets
                self._fetch(self._missing(coordinator)[:MAX_FETCHED], coordinator, turn)
            case WalletShown() as shown if message.header.wallet_id in self._missing(coordinator):
                self._shown.setdefault(coordinator, {})[message.header.wallet_id] = _read(shown)
                self._fetch(self._missing(coordinator)[MAX_FETCHED - 1 : MAX_FETCHED], coordinator, turn)
            case Status(state=Told.REJECTED):
                self.behind.add(coordinator)
            case Status(nodes=nodes):
                for node in nodes:
                    self._receive_used(node, turn.now.wall_ms)
            case _:
                pass

    def found(self, known: Mapping[bytes, Wallet]) -> tuple[tuple[Backup, Wallet], ...]:
        """The backups that were shown and enough members stand by, each once, with the wallets inside.

        What one coordinator shows does not stand in the way of what another does.

        Args:
            known: the wallets that are here, by id, of which a leaf may name one.
        """
        best: dict[tuple[bytes, bytes], tuple[Backup, Wallet]] = {}
        for shown in self._shown.values():
            for backup, wallet in self._judged([one for one in shown.values() if one is not None], known):
                same = backup.charter, backup.recovery_data
                if same not in best or len(wallet.acked) > len(best[same][1].acked):
                    best[same] = backup, wallet
        return tuple(best.values())

    def used(self, charter: Charter) -> tuple[int, int] | None:
        """The first unused address of each branch, as enough of a wallet's members say; None while they have not."""
        return vouched_indexes(charter, self._used)

    # Inside.

    def _fetch(self, wallets: Iterable[bytes], coordinator: bytes, turn: Turn) -> None:
        for one in wallets:
            ask = StatusQuery("wallet")
            turn.send(Kind.STATUS_QUERY, coordinator, ask, wallet_id=one, request_id=self.question)

    def _missing(self, coordinator: bytes) -> list[bytes]:
        shown = self._shown.get(coordinator, {})
        return [one for one in self._listed.get(coordinator, ()) if one not in shown]

    def _receive_used(self, node: NodeStatus, wall_ms: int) -> None:
        if node.heard is not None and self.roster.node(node.node) is not None:
            held = _held(node.heard, node.node, self.roster.cluster_id, wall_ms)
            self._used[node.node] = {one.wallet_id: one for one in held.wallets}

    def _judged(self, shown: list[Shown], known: Mapping[bytes, Wallet]) -> list[tuple[Backup, Wallet]]:
        exact, wallets, found = encode(self.roster), dict(known), []
        for charter, one in in_order(shown, lambda one: one[0]):
            others = others_of(charter, wallets)
            backup = Backup(VERSION, exact, one.charter, one.recovery_data, one.acks, others)
            try:
                wallet = judged(backup)
            except BackupError:
                continue
            if len(wallet.acked) >= min(charter.t, charter.n):  # at least one of them is honest
                wallets.setdefault(wallet.wallet_id, wallet)
                found.append((backup, wallet))
        return found


def _read(shown: WalletShown) -> Shown | None:
    try:
        return decode(shown.charter, Charter), shown
    except ValueError:
        return None


def _held(signed: SignedMessage, node: bytes, cluster_id: bytes, wall_ms: int) -> HeldList:
    """What a node says it holds, by now; BadMessage for any other letter."""
    message = open_inner(signed, Kind.HELD_LIST)
    header, body = message.header, message.body
    assert isinstance(body, HeldList)
    if (header.sender, header.cluster_id) != (node, cluster_id):
        raise BadMessage("held-stranger", "it is another's list")
    if header.expires_at_ms < wall_ms - CLOCK_SKEW_MS:
        raise BadMessage("held-old", "more addresses may be used by now")
    return body
