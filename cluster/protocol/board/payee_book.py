"""The proposals to all nodes on one machine's board, each as a dossier with its replies and reports."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator
from functools import partial

from cluster.protocol.board.board import Board
from cluster.protocol.board.holds import suspenders
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.statements import Kept
from cluster.protocol.inputs.proposed_payees import is_descriptor
from cluster.protocol.inputs.text import name_key
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import PayeeReport
from cluster.protocol.requests.changes.destinations_shown import WalletNames
from cluster.protocol.requests.changes.payee_proposals import ACTIONS, NO_PROPOSER, Action, check_proposal
from taproot import Network

_REPLIES = (StatementKind.CONSENT, StatementKind.LOWERING_CONSENT, StatementKind.CANCELLATION)
_ABOUT = (*_REPLIES, StatementKind.REPORT)

_MAX_EXPANDED = 32
"""How many of one proposer's removed descriptors are searched. Each takes 100 derivations, and a payment waits."""


class PayeeBook:
    """Follows a board. An invalid proposal gets no dossier."""

    def __init__(self, board: Board, wallet_names: WalletNames = lambda wallet_id: "") -> None:
        self.board = board
        self._wallet_names = wallet_names
        self.touched: dict[bytes, None] = {}
        """At a node, the ids of the dossiers about which a statement has come since it last took them from here."""
        self._is_node = board.roster().node(board.me) is not None
        self._read = 0
        self._dossiers: dict[bytes, Dossier] = {}
        self._of_kind: dict[Action, dict[bytes, Dossier]] = {kind: {} for kind in Action}
        self._removals: dict[bytes | None, list[Dossier]] = {}
        """By script. A descriptor is slow to read, so those are all under None."""

    @property
    def dossiers(self) -> dict[bytes, Dossier]:
        """The dossiers by id, in the order of storing."""
        self.refresh()
        return self._dossiers

    def refresh(self) -> None:
        """Read the statements that the board has stored meanwhile."""
        if self._read == self.board.count:
            return
        stored = self.board.since(self._read)
        self._read = self.board.count
        for kept in stored:
            if kept.kind in ACTIONS:
                self._begin(kept)
            elif kept.kind in _ABOUT and kept.subject in self._dossiers:
                self._attach(self._dossiers[kept.subject], kept)

    def _begin(self, kept: Kept) -> None:
        try:
            check_proposal(kept.kind, kept.body, self.board.roster().network)
        except ValueError:
            return
        if kept.id not in self._dossiers:
            self.add(Dossier.of(kept))

    def add(self, dossier: Dossier) -> None:
        """Add a dossier, with the replies and reports that came before it."""
        dossier.network = Network(self.board.roster().network)
        dossier.suspenders = partial(suspenders, self.board)
        dossier.wallet_names = self._wallet_names
        self._dossiers[dossier.id] = self._of_kind[dossier.kind][dossier.id] = dossier
        if dossier.kind is Action.REMOVE:
            for script in [None] if any(map(is_descriptor, dossier.addresses)) else dossier.scripts:
                self._removals.setdefault(script, []).append(dossier)
        self._touch(dossier)
        for kind in _ABOUT:
            for kept in self.board.on(kind, dossier.id):
                self._attach(dossier, kept)

    def _attach(self, dossier: Dossier, kept: Kept) -> None:
        if kept.kind in _REPLIES:
            dossier.add_reply(kept.author, yes=kept.kind is not StatementKind.CANCELLATION)
        # A restored node can get back a report about a decision that it has lost, so it goes by its own records.
        elif kept.author != self.board.me and self.board.roster().node(kept.author):
            dossier.reports[kept.author] = kept.read(PayeeReport)
        self._touch(dossier)

    def _touch(self, dossier: Dossier) -> None:
        if self._is_node:
            self.touched[dossier.id] = None

    def drop(self, dossier: Dossier) -> None:
        """Forget a dossier that can no longer take effect."""
        del self._dossiers[dossier.id], self._of_kind[dossier.kind][dossier.id]

    def reply(self, dossier: Dossier, yes: bool, turn: Turn) -> None:
        """Sign this machine's reply, unless it says nothing new. Raise ValueError if its quota is full."""
        if dossier.replies.get(self.board.me) in {yes, False}:
            return
        consent = StatementKind.LOWERING_CONSENT if dossier.is_stop else StatementKind.CONSENT
        kind = consent if yes else StatementKind.CANCELLATION
        until_ms = None if dossier.is_stop else dossier.until_ms
        self.board.sign(turn, kind, dossier.id, wallet_id=dossier.wallet_id, until_ms=until_ms)
        self.refresh()

    def of_kind(self, kind: Action) -> list[Dossier]:
        """Return the dossiers of one kind. Lowerings are among the amounts."""
        self.refresh()
        return list(self._of_kind[kind].values())

    def named(self, name: str) -> Iterator[Dossier]:
        """Yield the proposals of the payees with this name, in any case. No payee has the empty name."""
        wanted = name_key(name)
        return (it for it in self.of_kind(Action.ADD) if name and name_key(it.name) == wanted)

    @property
    def has_removals(self) -> bool:
        """True if any payee was ever removed."""
        self.refresh()
        return bool(self._removals)

    def removals_of(self, scripts: Collection[bytes], addresses: Collection[str] = ()) -> list[Dossier]:
        """Return the removals of any of these scripts, the latest last. No flood hides one that has the `addresses`."""
        self.refresh()
        removals = {removal for script in scripts for removal in self._removals.get(script, ())}
        removals.update(it for it in self._descriptor_removals() if not it.scripts.isdisjoint(scripts))
        if any(map(is_descriptor, addresses)):
            removals.update(it for it in self._removals.get(None, ()) if it.addresses[0] in addresses)
        kept = (removal for removal in removals if removal.id in self._dossiers)
        return sorted(kept, key=lambda removal: (removal.made_at_ms, removal.id))

    def _descriptor_removals(self) -> Iterator[Dossier]:
        """Yield each proposer's latest removals of descriptors, and all that have changed this node's policy."""
        later = Counter[bytes]()
        for removal in reversed(self._removals.get(None, ())):
            if {report.why for report in removal.reports.values()} == {NO_PROPOSER}:
                continue
            later[removal.proposer] += 1
            if later[removal.proposer] <= _MAX_EXPANDED or self.board.me in removal.changed_at():
                yield removal

    def stops_on(self, permit: Dossier) -> list[Dossier]:
        """Return the removals of a proposed payee, or the lowerings of any of the proposed amounts, the latest last."""
        if permit.is_stop:
            return []
        if permit.kind is Action.ADD:
            removals = self.removals_of(permit.scripts, permit.addresses)
            return [removal for removal in removals if removal.concerns(permit.wallet_id)]
        lowerings = (
            it for it in self.of_kind(Action.AMOUNTS) if it.is_lowering and it.concerns(permit.wallet_id)
        )
        return [lowering for lowering in lowerings if lowering.subjects & permit.subjects]

    def unnamed_by(self, permit: Dossier) -> list[Dossier]:
        """Return the stops on the board that a permit's subject has, and that it does not name."""
        return [stop for stop in self.stops_on(permit) if stop.statement and stop.id not in permit.after]
