"""The proposals to all nodes that one machine knows, each with its replies and the nodes' reports.

Every statement is verified on arrival. Proposals, replies and ends can be stored, and their number is bounded; a
node's receipt is replaced too often for that, and is sent again after a restart.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from hashlib import sha256

from msgspec.structs import replace

from cluster.protocol.inputs.text import name_key
from cluster.protocol.messages.codec import BadMessage, Message, header_of, open_inner, stored_message
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.messages.payees import (
    MAX_PARTIES,
    AmountsProposal,
    Demand,
    PackedDossier,
    PayeeRemoval,
    PayeeReply,
    PayeeReport,
    PayeeState,
    Proposal,
)
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.payees import LIFE_MS, PayeeStatement, PayeeTimed
from cluster.protocol.requests.consenters import may_send, roles_of
from cluster.protocol.requests.payee_proposals import (
    DISALLOWED,
    NEEDS_PARTY,
    PROPOSAL_KINDS,
    UNCHANGED,
    Action,
    action_of,
    check_proposal,
    counts_at,
    proposal_id,
    rule_in,
)
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.charter import Charter

MAX_RECENT = 256
"""The most proposals of one proposer that are kept while they are recent: until `LIFE_MS` after their expiry."""

MAX_OLD = 4_096
"""The most older proposals, which are kept only if they have added or removed a payee."""


@dataclass(slots=True)
class Dossier:
    """A proposal with the statement that counts of each party. `letters` holds them by kind and author."""

    id: bytes
    wallet_id: bytes
    proposer: bytes
    proposal: Proposal
    signed: SignedMessage
    replies: dict[bytes, bool] = field(default_factory=dict)
    reports: dict[bytes, PayeeReport] = field(default_factory=dict)
    letters: dict[tuple[Kind, bytes], SignedMessage] = field(default_factory=dict)
    digest: bytes = b""

    @classmethod
    def of(cls, message: Message, *statements: Message) -> Dossier:
        """Begin the dossier of a verified proposal, with any verified replies and reports."""
        header = message.header
        assert isinstance(message.body, Proposal)
        dossier = cls(header.request_id, header.wallet_id, header.sender, message.body, message.signed)
        dossier.replies[header.sender], dossier.digest = True, digest_of(dossier.packed())
        for statement in statements:
            dossier.add(statement)
        return dossier

    @property
    def kind(self) -> Action:
        """What the proposal does."""
        return action_of(self.proposal)

    @property
    def addresses(self) -> tuple[str, ...]:
        """The addresses of the payee that is added or removed."""
        return () if isinstance(self.proposal, AmountsProposal) else self.proposal.addresses

    @property
    def name(self) -> str:
        """The proposer's name for the payee, or ""."""
        return "" if isinstance(self.proposal, AmountsProposal) else self.proposal.name

    def is_news(self, message: Message) -> bool:
        """Return True if a reply or report supersedes its author's earlier one."""
        body, author = message.body, message.header.sender
        if isinstance(body, PayeeReply):
            said = self.replies.get(author)
            return len(self.replies) < MAX_PARTIES if said is None else said and not body.yes
        assert isinstance(body, PayeeReport)
        earlier = self.reports.get(author)
        return len(self.reports) < MAX_PARTIES if earlier is None else _rank(body) > _rank(earlier)

    def add(self, message: Message) -> None:
        """Take a verified reply or report, if it is news."""
        if not self.is_news(message):
            return
        body, author = message.body, message.header.sender
        if isinstance(body, PayeeReply):
            self.replies[author] = body.yes
        elif isinstance(body, PayeeReport):
            self.reports[author] = body
        self.letters[message.header.kind, author] = message.signed
        self.digest = digest_of(self.packed())

    def packed(self) -> PackedDossier:
        """Return the dossier as it is sent."""
        return PackedDossier(self.signed, tuple(self.letters[key] for key in sorted(self.letters)))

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

    def receipts(self) -> list[PayeeReport]:
        """Return the reports of the nodes at which the proposal is pending."""
        return [self.reports[node] for node in self.nodes_in(PayeeState.PENDING)]

    def unheard(self, report: PayeeReport) -> list[bytes]:
        """Return the parties whose consents a node did not have when it signed a receipt."""
        return [
            who for who in self.said(yes=True) if who[:8] not in report.consents and counts_at(report, who)
        ]

    def cancellers(self, report: PayeeReport) -> list[bytes]:
        """Return the parties that have cancelled, except those that a receipt's node has suspended."""
        return [who for who in self.said(yes=False) if counts_at(report, who)]

    def expected(self, report: PayeeReport, roster: Roster) -> PayeeReport:
        """Return a receipt as it will be once its node, which may be off, has received all consents."""
        unheard = [(roster.node(who) is not None, roles_of(roster, who)) for who in self.unheard(report)]

        def reduced(demand: Demand) -> Demand:
            given = sum(is_node == demand.of_nodes and demand.role in roles for is_node, roles in unheard)
            return replace(demand, lacking=max(0, demand.lacking - given))

        return replace(report, demands=tuple(map(reduced, report.demands)))

    def state(self, wall_ms: int) -> str:
        """Return the state that most nodes report. A tie counts as pending if that is among the tied states.

        Nodes that do not take it count only once it is pending nowhere, since the others may be enough to pay.
        """
        unended = PayeeState.EXPIRED if self.proposal.expires_at_ms <= wall_ms else PayeeState.PENDING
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
        if who in self.replies or self.proposal.expires_at_ms <= wall_ms or not self.replies[self.proposer]:
            return False
        is_disallowed = any(report.why == DISALLOWED for report in self.reports.values())
        if is_disallowed and self.state(wall_ms) == PayeeState.CANCELLED:  # the rest have yet to hear of it
            return False
        receipts = [report for report in self.receipts() if counts_at(report, who)]
        if self.kind is Action.REMOVE:
            return any(
                it.why == NEEDS_PARTY and may_send(rule_in(it), roster, who, yes=False) for it in receipts
            )
        return any(
            may_send(rule_in(self.expected(report, roster), only_lacking=True), roster, who, yes=True)
            and not any(
                may_send(rule_in(report), roster, other, yes=False) for other in self.cancellers(report)
            )
            for report in receipts
        )

    def is_recent(self, now_ms: int) -> bool:
        """Return True until `LIFE_MS` after the expiry."""
        return now_ms < self.proposal.expires_at_ms + LIFE_MS

    def changed_at(self) -> list[bytes]:
        """Return the nodes that report the proposal in force, except those that had nothing to change."""
        return [node for node in self.nodes_in(PayeeState.IN_FORCE) if self.reports[node].why != UNCHANGED]

    def is_lasting(self, roster: Roster) -> bool:
        """Return True if more than one node, or the only node, has added or removed the payee."""
        return self.kind is not Action.AMOUNTS and len(self.changed_at()) >= min(2, len(roster.nodes))

    def is_same_payee(self, addresses: Sequence[str]) -> bool:
        """Return True if the proposal has exactly these addresses."""
        return set(self.addresses) == set(addresses)

    def follows(self, addition: Dossier) -> bool:
        """Return True if this removal names an addition or is not older, and concerns its wallet."""
        assert isinstance(self.proposal, PayeeRemoval)
        wallets = {self.wallet_id, addition.wallet_id} - {NO_WALLET}
        is_later = addition.proposal.made_at_ms <= self.proposal.made_at_ms
        return len(wallets) < 2 and (is_later or addition.id in self.proposal.ends)

    def ends(self, addition: Dossier) -> bool:
        """Return True if this removal follows an addition, and has one of its addresses."""
        return self.follows(addition) and not set(self.addresses).isdisjoint(addition.addresses)


def _rank(report: PayeeReport) -> tuple[int, int]:
    if report.state == PayeeState.PENDING:
        return 0, report.serial
    return 1 + (report.state == PayeeState.REMOVED), 0


def digest_of(packed: PackedDossier) -> bytes:
    """Return the 16 bytes by which machines tell whether they hold the same statements."""
    return sha256(b"".join(signed.signature for signed in (packed.proposal, *packed.statements))).digest()[
        :16
    ]


def is_worth_storing(message: Message) -> bool:
    """Return True for a statement that is worth storing, which is any but a receipt."""
    return not isinstance(message.body, PayeeReport) or message.body.state != PayeeState.PENDING


class PayeeBook:
    """A machine's dossiers by proposal id, oldest first."""

    def __init__(self) -> None:
        self.dossiers: dict[bytes, Dossier] = {}
        self._by_address: dict[str, list[bytes]] = {}

    def apply(self, entry: Body) -> None:
        """Take a new or replayed record."""
        if isinstance(entry, PayeeStatement):
            self.add(stored_message(entry.letter))

    def needs(self, entry: Body) -> bool:
        """Return False for a record of a proposal that has been forgotten."""
        return not isinstance(entry, PayeeStatement | PayeeTimed) or entry.proposal_id in self.dossiers

    def add(self, message: Message) -> None:
        """Take a verified statement."""
        dossier = self.dossiers.get(message.header.request_id)
        if not isinstance(message.body, Proposal):
            if dossier is not None:
                dossier.add(message)
        elif dossier is None:
            dossier = self.dossiers[message.header.request_id] = Dossier.of(message)
            for address in set(dossier.addresses):
                self._by_address.setdefault(address, []).append(dossier.id)

    def forget(self, now_ms: int, is_kept: Callable[[Dossier], bool]) -> None:
        """Drop the dossiers that are neither recent nor kept. Their proposals have expired, so none can serve again."""
        for dossier in [it for it in self.dossiers.values() if not it.is_recent(now_ms) and not is_kept(it)]:
            del self.dossiers[dossier.id]
            for address in set(dossier.addresses):
                self._by_address[address].remove(dossier.id)
                if not self._by_address[address]:
                    del self._by_address[address]

    def of_kind(self, kind: Action) -> Iterator[Dossier]:
        """Yield the dossiers of one kind."""
        return (dossier for dossier in self.dossiers.values() if dossier.kind is kind)

    def about(self, addresses: Iterable[str], kind: Action) -> list[Dossier]:
        """Return the additions or the removals of any of these addresses, by date."""
        ids = {key for address in addresses for key in self._by_address.get(address, ())}
        dossiers = (self.dossiers[key] for key in sorted(ids) if self.dossiers[key].kind is kind)
        return sorted(dossiers, key=lambda dossier: dossier.proposal.made_at_ms)

    def named(self, name: str) -> Iterator[Dossier]:
        """Yield the additions of the payees with this name, in any case. No payee has the empty name."""
        wanted = name_key(name)
        return (it for it in self.of_kind(Action.ADD) if name and name_key(it.name) == wanted)

    def added_names(self, charter: Charter) -> dict[str, str]:
        """Return the name of each address that t of a wallet's nodes report in force. The first name of each counts."""
        members, names = {member.identity for member in charter.members}, dict[str, str]()
        for dossier in sorted(self.of_kind(Action.ADD), key=lambda it: it.proposal.made_at_ms):
            is_added = len(members.intersection(dossier.nodes_in(PayeeState.IN_FORCE))) >= charter.t
            if is_added and dossier.name and dossier.wallet_id in {NO_WALLET, charter.wallet_id}:
                on_chain = (it for it in dossier.addresses if it.isalnum())  # no descriptor or node
                names = dict.fromkeys(on_chain, dossier.name) | names
        return names

    def read(self, packed: PackedDossier, roster: Roster, wall_ms: int) -> list[Message]:
        """Return the valid statements that are news, the proposal first. Raise BadMessage for an invalid proposal.

        The others are skipped if they are invalid, since machines can differ about the roster for a while.
        """
        dossier = self.dossiers.get(header_of(packed.proposal.letter).request_id)
        if dossier is not None:
            return list(_news(dossier, packed.statements, roster))
        proposal = read_proposal(packed.proposal, roster, wall_ms)
        news = [proposal, *_news(Dossier.of(proposal), packed.statements, roster)]
        return news if self.has_room(Dossier.of(*news), roster, wall_ms) else []

    def has_room(self, new: Dossier, roster: Roster, wall_ms: int) -> bool:
        """Return True if a dossier that is not in the book may be kept."""
        if new.is_recent(wall_ms) and roster.role_of(new.proposer) in {"node", "person"}:
            theirs = (it for it in self.dossiers.values() if it.proposer == new.proposer)
            return sum(it.is_recent(wall_ms) for it in theirs) < MAX_RECENT
        others = (
            it for it in self.dossiers.values() if not it.is_recent(wall_ms) or roster.has_left(it.proposer)
        )
        return new.is_lasting(roster) and sum(1 for _ in others) < MAX_OLD


def read_proposal(signed: SignedMessage, roster: Roster, wall_ms: int) -> Message:
    """Verify a proposal of a present or former member. Raise BadMessage if it is invalid."""
    message = open_inner(signed, *PROPOSAL_KINDS)
    header, body = message.header, message.body
    assert isinstance(body, Proposal)
    if header.request_id != proposal_id(roster.cluster_id, header.wallet_id, header.sender, body):
        raise BadMessage("payee-id", "the proposal does not match its id, or belongs to another cluster")
    if roster.role_of(header.sender) not in {"node", "person"} and not roster.has_left(header.sender):
        raise BadMessage("payee-stranger", "only a node or an approver can propose a payee")
    try:
        check_proposal(body, roster.network, wall_ms)
    except ValueError:
        raise BadMessage(
            "payee-form", "the proposal's name, addresses, amounts or dates are invalid"
        ) from None
    return message


def _news(dossier: Dossier, statements: Iterable[SignedMessage], roster: Roster) -> Iterator[Message]:
    known, authors = set(dossier.letters.values()), set[tuple[Kind, bytes]]()
    for signed in (signed for signed in statements if signed not in known):
        with suppress(BadMessage):
            message = open_inner(signed, Kind.PAYEE_REPLY, Kind.PAYEE_REPORT)
            header = message.header
            roles = {"node", "person"} if header.kind is Kind.PAYEE_REPLY else {"node"}
            is_valid = header.request_id == dossier.id and roster.role_of(header.sender) in roles
            if is_valid and (header.kind, header.sender) not in authors and dossier.is_news(message):
                authors.add((header.kind, header.sender))
                yield message
