"""One proposal to all nodes with its replies and the nodes' reports, and what follows from them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property

from msgspec.structs import replace

from cluster.protocol.board.statements import Kept
from cluster.protocol.inputs.proposed_payees import scripts_of
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import (
    ChangedPart,
    Demand,
    PayeeReport,
    PayeeState,
    ProposedAmounts,
    ProposedPayee,
)
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.signer.payees import LIFE_MS
from cluster.protocol.requests.changes.amount_changes import amount_keys
from cluster.protocol.requests.changes.consenters import may_send, roles_of
from cluster.protocol.requests.changes.destinations_shown import WalletNames
from cluster.protocol.requests.changes.payee_proposals import (
    ACTIONS,
    AHEAD_MS,
    DISALLOWED,
    NEEDS_PARTY,
    UNCHANGED,
    Action,
    rule_in,
)
from cluster.protocol.roster.roster import Roster
from taproot import Network


@dataclass(eq=False)
class Dossier:
    """A proposal, a removal or a lowering, with each party's reply and each node's report.

    Attributes:
        until_ms: until when it is kept.
        expires_at_ms: until when it may loosen a policy. A stop tightens however late it is.
        statement: None if it is from before the board.
        consenters: all who have consented, also if they have cancelled since.
        network: set once it is in a book, as are `suspenders` and `wallet_names`.
        suspenders: returns the nodes that have suspended a party.
    """

    id: bytes
    wallet_id: bytes
    proposer: bytes
    kind: Action
    made_at_ms: int
    until_ms: int
    expires_at_ms: int
    addresses: tuple[str, ...] = ()
    name: str = ""
    parts: tuple[ChangedPart, ...] = ()
    statement: Kept | None = None
    network: Network | None = None
    replies: dict[bytes, bool] = field(default_factory=dict)
    consenters: set[bytes] = field(default_factory=set)
    reports: dict[bytes, PayeeReport] = field(default_factory=dict)
    suspenders: Callable[[bytes], Container[bytes]] = lambda party: ()
    wallet_names: WalletNames = lambda wallet_id: ""

    @classmethod
    def of(cls, kept: Kept) -> Dossier:
        """Begin the dossier of a statement. The proposer chooses its date, which must still fit a calendar."""
        statement = kept.statement
        made_at_ms = min(statement.signed_ms, kept.stored_ms + AHEAD_MS + 1)
        dossier = cls(
            id=kept.id,
            wallet_id=statement.wallet_id,
            proposer=kept.author,
            kind=ACTIONS[kept.kind],
            made_at_ms=made_at_ms,
            until_ms=statement.until_ms,
            expires_at_ms=min(statement.until_ms, made_at_ms + LIFE_MS),
            statement=kept,
        )
        dossier.add_reply(kept.author, yes=True)
        if dossier.kind is Action.AMOUNTS:
            dossier.parts = kept.read(ProposedAmounts).parts
        else:
            dossier.addresses = kept.read(ProposedPayee).addresses
            dossier.name = kept.read(ProposedPayee).name
        return dossier

    @property
    def is_lowering(self) -> bool:
        """True for amounts that only lower what is paid without asking."""
        return self.statement is not None and self.statement.kind is StatementKind.LOWERING

    @property
    def is_stop(self) -> bool:
        """True for a removal or a lowering."""
        return self.kind is Action.REMOVE or self.is_lowering

    @property
    def is_misdated(self) -> bool:
        """True if its date was in the future when this machine stored it."""
        return self.statement is not None and self.made_at_ms > self.statement.stored_ms + AHEAD_MS

    @cached_property
    def after(self) -> frozenset[bytes]:
        """The ids of the stops and the earlier amounts that it overrides."""
        return frozenset(() if self.statement is None else self.statement.statement.after)

    @cached_property
    def subjects(self) -> frozenset[str]:
        """Its addresses, or the keys of the amounts that it changes."""
        return frozenset(self.addresses) | amount_keys(self.parts)

    @cached_property
    def scripts(self) -> frozenset[bytes]:
        """The scripts of its addresses."""
        assert self.network is not None  # set by the book
        with suppress(ValueError):  # a descriptor with too few addresses
            return frozenset[bytes]().union(*(scripts_of(it, self.network) for it in self.addresses))
        return frozenset()

    def concerns(self, wallet_id: bytes) -> bool:
        """Return True unless it is for another wallet. `NO_WALLET` stands for all."""
        return len({self.wallet_id, wallet_id} - {NO_WALLET}) < 2

    def has_expired(self, wall_ms: int) -> bool:
        """Return True if it can no longer take effect."""
        return not self.is_stop and self.expires_at_ms <= wall_ms

    def add_reply(self, party: bytes, *, yes: bool) -> None:
        """Take a verified reply. A cancellation is final."""
        self.replies[party] = yes and self.replies.get(party, True)
        if yes:
            self.consenters.add(party)

    def counts_at(self, node: bytes, party: bytes) -> bool:
        """Return False if a node has suspended a party."""
        return node not in self.suspenders(party)

    def said(self, *, yes: bool) -> list[bytes]:
        """Return the parties that have consented, the proposer among them, or else those that have cancelled."""
        return [who for who, reply in self.replies.items() if reply is yes]

    def nodes_in(self, state: PayeeState) -> list[bytes]:
        """Return the nodes that report this state."""
        return [node for node, report in self.reports.items() if report.state == state]

    def is_open_at(self, node: bytes) -> bool:
        """Return True unless a node has reported an end."""
        return node not in self.reports or self.reports[node].state == PayeeState.PENDING

    def state_at(self, node: bytes) -> str:
        """Return the state that a node reports. It is pending until the node reports an end."""
        return PayeeState.PENDING if self.is_open_at(node) else self.reports[node].state

    def waiting(self) -> dict[bytes, PayeeReport]:
        """Return the report of each node at which the proposal is pending."""
        return {node: self.reports[node] for node in self.nodes_in(PayeeState.PENDING)}

    def unheard(self, node: bytes) -> list[bytes]:
        """Return the parties whose consents a node did not have when it signed its report."""
        consents = self.reports[node].consents
        return [who for who in self.said(yes=True) if who[:8] not in consents and self.counts_at(node, who)]

    def cancellers(self, node: bytes) -> list[bytes]:
        """Return the parties that have cancelled, except those that a node has suspended."""
        return [who for who in self.said(yes=False) if self.counts_at(node, who)]

    def expected(self, node: bytes, roster: Roster) -> PayeeReport:
        """Return a node's report as it will be once that node, which may be off, has received all consents."""
        unheard = [(roster.node(who) is not None, roles_of(roster, who)) for who in self.unheard(node)]

        def reduced(demand: Demand) -> Demand:
            given = sum(is_node == demand.of_nodes and demand.role in roles for is_node, roles in unheard)
            return replace(demand, lacking=max(0, demand.lacking - given))

        return replace(self.reports[node], demands=tuple(map(reduced, self.reports[node].demands)))

    def state(self, wall_ms: int) -> str:
        """Return the state that most nodes report. A tie counts as pending if that is among the tied states.

        Nodes that do not take it count only once it is pending nowhere, since the others may be enough to pay.
        """
        unended = PayeeState.EXPIRED if self.has_expired(wall_ms) else PayeeState.PENDING
        if not self.replies[self.proposer]:
            unended = PayeeState.CANCELLED
        states = Counter(
            unended if it.state == PayeeState.PENDING else it.state for it in self.reports.values()
        )
        if states[PayeeState.PENDING]:
            del states[PayeeState.NOT_TAKEN]
        return max(states, key=lambda state: (states[state], state == unended), default=unended)

    def awaits(self, who: bytes, roster: Roster, wall_ms: int) -> bool:
        """Return True if a node reports that it lacks a consent which this party can give."""
        if who in self.replies or self.has_expired(wall_ms) or not self.replies[self.proposer]:
            return False
        is_disallowed = any(report.why == DISALLOWED for report in self.reports.values())
        if is_disallowed and self.state(wall_ms) == PayeeState.CANCELLED:  # the rest have yet to hear of it
            return False
        waiting = {node: report for node, report in self.waiting().items() if self.counts_at(node, who)}
        if self.kind is Action.REMOVE:
            return any(
                report.why == NEEDS_PARTY and may_send(rule_in(report), roster, who, yes=False)
                for report in waiting.values()
            )
        return any(
            may_send(rule_in(self.expected(node, roster), only_lacking=True), roster, who, yes=True)
            and not any(
                may_send(rule_in(report), roster, other, yes=False) for other in self.cancellers(node)
            )
            for node, report in waiting.items()
        )

    def changed_at(self) -> list[bytes]:
        """Return the nodes that report the proposal in force, except those that had nothing to change."""
        return [node for node in self.nodes_in(PayeeState.IN_FORCE) if self.reports[node].why != UNCHANGED]

    def is_same_payee(self, addresses: Sequence[str]) -> bool:
        """Return True if the proposal has exactly these addresses."""
        return set(self.addresses) == set(addresses)
