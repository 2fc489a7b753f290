"""Discovers a cluster's wallets through its coordinators, trusting only what the wallets' members signed.

A wallet backup from a coordinator is validated like one from a file. Used address indexes are taken only from
the nodes' recent signed messages. Otherwise a coordinator could make the client reuse addresses, or issue
addresses beyond the range that is watched.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from cluster.protocol.machine.pacing import ATTENDED_PAUSE_MS, Backoff
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.copies import wallet_in, with_history
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import BadMessage, Message, decode, encode, open_inner
from cluster.protocol.messages.kinds import (
    Kind,
    NodeStatus,
    OpenList,
    SignedMessage,
    Status,
    StatusQuery,
    WalletShown,
)
from cluster.protocol.messages.spending.held import HeldList, HeldWalletId
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.backup import VERSION, Backup, BackupError, in_order, others_of, validate_backup
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.used import vouched_indexes
from cluster.protocol.wallets.wallet import Wallet

MAX_FETCHED = 8
"""The maximum number of wallets to fetch at once from each coordinator."""

Shown = tuple[Charter, WalletShown]


@dataclass(slots=True)
class WalletSearch:
    """A client's search for the cluster's wallets."""

    roster_store: RosterStore
    question: bytes
    coordinators: tuple[bytes, ...]
    _listed: dict[bytes, tuple[bytes, ...]] = field(default_factory=dict)
    _shown: dict[bytes, dict[bytes, Shown | None]] = field(default_factory=dict)
    _used: dict[bytes, dict[bytes, HeldWalletId]] = field(default_factory=dict)
    _backoffs: dict[bytes, Backoff] = field(default_factory=dict)

    @property
    def answered(self) -> bool:
        """True if any coordinator has listed its wallets."""
        return bool(self._listed)

    @property
    def is_whole(self) -> bool:
        """True if every coordinator has replied and has sent all the wallets that it listed."""
        return self._listed.keys() == set(self.coordinators) and not any(
            self._missing(coordinator) for coordinator in self._listed
        )

    @property
    def listed(self) -> frozenset[bytes]:
        """The ids of all the wallets that any coordinator listed."""
        return frozenset().union(*self._listed.values())

    def ask(self, turn: Turn) -> None:
        """Request the wallet list, and any wallets still missing, from each coordinator whose pause is over."""
        now_ms = turn.now.monotonic_ms
        for coordinator in self.coordinators:
            backoff = self._backoffs.setdefault(coordinator, Backoff(longest_ms=ATTENDED_PAUSE_MS))
            if backoff.is_due(now_ms):
                backoff.sent(now_ms)
                turn.send(Kind.STATUS_QUERY, coordinator, StatusQuery("wallets"), request_id=self.question)
                self._fetch(self._missing(coordinator)[:MAX_FETCHED], coordinator, turn)

    def reset(self) -> None:
        """End the pauses after a reconnection."""
        for backoff in self._backoffs.values():
            backoff.reset()

    def receive(self, message: Message, turn: Turn) -> None:
        """Handle a coordinator's reply. Raise BadMessage if it fails verification."""
        coordinator = message.header.sender
        if coordinator in self._backoffs:  # it now fetches the nodes' lists, and passes them on for only 5 s
            self._backoffs[coordinator].reset()
        match message.body:
            case OpenList(wallets=wallets) if coordinator not in self._listed:
                self._listed[coordinator] = wallets
                self._fetch(self._missing(coordinator)[:MAX_FETCHED], coordinator, turn)
            case WalletShown() as shown if message.header.wallet_id in self._missing(coordinator):
                self._shown.setdefault(coordinator, {})[message.header.wallet_id] = _read(shown)
                self._fetch(self._missing(coordinator)[MAX_FETCHED - 1 : MAX_FETCHED], coordinator, turn)
            case Status(nodes=nodes):
                for node in nodes:
                    self._receive_used(node, turn.now.wall_ms)
            case _:
                pass

    def found(
        self, known: Mapping[bytes, Wallet], chosen: Collection[bytes] = ()
    ) -> tuple[tuple[Backup, Wallet], ...]:
        """Return those of `valid` that a stolen node cannot have made up.

        Most nodes have acknowledged them, or this device has the charter from elsewhere: it is that of a `known`
        wallet, or its digest is among the `chosen`.
        """
        trusted = {*chosen, *(digest(encode(wallet.first_charter)) for wallet in known.values())}
        return tuple(
            (backup, wallet)
            for backup, wallet in self.valid(known)
            if digest(backup.charter) in trusted or self._is_acknowledged_by_most(wallet)
        )

    def valid(self, known: Mapping[bytes, Wallet]) -> tuple[tuple[Backup, Wallet], ...]:
        """Return each valid backup that enough members acknowledged, once, with its wallet in its newest epoch.

        Each coordinator's replies are validated separately, so one cannot hide another's wallets.

        Args:
            known: the stored wallets by id, which a recovery leaf may refer to.
        """
        best: dict[tuple[bytes, bytes], tuple[Backup, Wallet]] = {}
        for shown in self._shown.values():
            for backup, wallet in self._validated(
                [entry for entry in shown.values() if entry is not None], known
            ):
                same = backup.charter, backup.recovery_data
                if same not in best or len(wallet.acked) > len(best[same][1].acked):
                    best[same] = backup, wallet
        return tuple(best.values())

    def used(self, charter: Charter) -> tuple[int, int] | None:
        """Return the wallet's next unused (receive, change) address indexes, or None if too few nodes have replied."""
        return vouched_indexes(charter, self._used)

    # Internals.

    def _is_acknowledged_by_most(self, wallet: Wallet) -> bool:
        """Count in each epoch on its own: the wallet may be older than today's nodes."""
        signers = {wallet.first_charter.members[index].identity for index in wallet.acked}
        return any(
            2 * len(signers & epoch.nodes.present.keys()) > len(epoch.nodes.present)
            for epoch in self.roster_store.history.current.line()
        )

    def _fetch(self, wallets: Iterable[bytes], coordinator: bytes, turn: Turn) -> None:
        for wallet_id in wallets:
            ask = StatusQuery("wallet")
            turn.send(Kind.STATUS_QUERY, coordinator, ask, wallet_id=wallet_id, request_id=self.question)

    def _missing(self, coordinator: bytes) -> list[bytes]:
        shown = self._shown.get(coordinator, {})
        return [wallet_id for wallet_id in self._listed.get(coordinator, ()) if wallet_id not in shown]

    def _receive_used(self, node: NodeStatus, wall_ms: int) -> None:
        roster = self.roster_store.roster
        if node.heard is not None and roster.node(node.node) is not None:
            held = _held(node.heard, node.node, roster.cluster_id, wall_ms)
            self._used[node.node] = {wallet.wallet_id: wallet for wallet in held.wallets}

    def _validated(self, shown: list[Shown], known: Mapping[bytes, Wallet]) -> list[tuple[Backup, Wallet]]:
        history = self.roster_store.history
        encoded_roster, wallets, valid = encode(history.first), dict(known), []
        for charter, entry in in_order(shown, lambda entry: entry[0]):
            others = others_of(charter, wallets)
            backup = Backup(VERSION, encoded_roster, entry.charter, entry.recovery_data, entry.acks, others)
            try:
                backup = with_history(backup, history)
                wallet = wallet_in(history, validate_backup(backup))
            except BackupError:
                continue
            # so at least one honest member acknowledged it
            if len(wallet.acked) >= min(charter.t, charter.n):
                wallets.setdefault(wallet.wallet_id, wallet)
                valid.append((backup, wallet))
        return valid


def _read(shown: WalletShown) -> Shown | None:
    try:
        return decode(shown.charter, Charter), shown
    except ValueError:
        return None


def _held(signed: SignedMessage, node: bytes, cluster_id: bytes, wall_ms: int) -> HeldList:
    """Verify and return a node's signed list of its wallets. Raise BadMessage if it is stale or from another node."""
    message = open_inner(signed, Kind.HELD_LIST)
    header, body = message.header, message.body
    assert isinstance(body, HeldList)
    if (header.sender, header.cluster_id) != (node, cluster_id):
        raise BadMessage("held-stranger", "the wallet list is from another node or cluster")
    if header.expires_at_ms < wall_ms - CLOCK_SKEW_MS:
        raise BadMessage("held-old", "the wallet list has expired; more addresses may be used by now")
    return body
