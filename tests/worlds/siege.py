"""Real nodes with built-in policies, and an attacker who controls the coordinator, a client and its device.

The world is built once. `fresh` restarts every node from the initial records, with a confirmed clock, so that
attacks do not affect each other.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import combinations

import msgspec
from profiles.shipped import ENTERPRISE, file_of, texts
from signers.lone_signer import funding_tx
from worlds.evil import EvilCoordinator, signed_by
from worlds.policed import PolicedWorld
from worlds.rejecting import hand, rejection
from worlds.values import replace
from worlds.watch import Watch
from worlds.world import TestIdentity

from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import Message, MessageSigner
from cluster.protocol.messages.kinds import (
    NO_ID,
    ApproverReply,
    Decision,
    Gone,
    Kind,
    OrderEntry,
    PartialSignatures,
    PersonRelay,
    Request,
    SignedMessage,
    Verdict,
)
from cluster.protocol.records.journal import ComplaintRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.table import read
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.intents import sign_intent
from cluster.protocol.requests.precedents import payees_of
from cluster.protocol.requests.subject import Subject, describe, request_number
from cluster.protocol.roster.roster import ClientEntry, Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import Answer, ClockConfirmed
from curve import tagged_hash
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

HOUR_MS, DAY_MS = 3_600_000, 86_400_000
BTC = 100_000_000
FIRST, CHANGE = WalletPath(0, 0), WalletPath(1, 0)
PEOPLE = {
    "ann": ("treasurer",),
    "bob": ("treasurer",),
    "tom": ("treasurer",),
    "eva": ("board",),
    "max": ("board",),
    "sue": ("security",),
}
"""The enterprise's approvers and their roles. The client named `desk` belongs to ann."""

EXACT = "exact"
"""Stands for an intent that matches the request exactly, which the holder of the device can always sign."""


class _Policed(PolicedWorld):
    """A world whose nodes each have a role of a built-in policy set, and that role's profile."""

    def __init__(self, roles: tuple[str, ...]) -> None:
        self.role_of = {f"node{i}": role for i, role in enumerate(roles)}
        super().__init__("", len(roles) // 2 + 1, len(roles), people=PEOPLE)
        for name, role in self.role_of.items():
            found = texts(file_of(role))
            self.propose_policy(name, found.text, NO_WALLET, found.base)

    def _roster(self) -> Roster:
        roster = super()._roster()
        nodes = tuple(msgspec.structs.replace(node, role=self.role_of[node.name]) for node in roster.nodes)
        (client,) = roster.clients
        tablet = ClientEntry(
            "tablet", TestIdentity("tablet").public, tagged_hash("test/transport", b"tablet")
        )
        handler = msgspec.structs.replace(client, name="desk", person="ann")
        return msgspec.structs.replace(roster, nodes=nodes, clients=(handler, tablet))


class Siege:
    """The attacker's interface to the nodes of one policy set. Nodes are addressed by role."""

    def __init__(self, roles: tuple[str, ...]) -> None:
        self.roles = roles
        self.world = _Policed(roles)
        self.names = {role: name for name, role in self.world.role_of.items()}
        self.wallet: Wallet = self.world.make_wallet()
        self.evil = EvilCoordinator(self.world)
        self._born = self._moment()
        self.world.advance(3 * DAY_MS)  # every payee has been listed long enough; it is Monday, 09:00
        self._grown = self._moment()
        self.fresh()

    # Resetting.

    def _moment(self) -> tuple[Now, dict[str, int]]:
        return self.world.now, {name: len(self.world.seats[name].disk) for name in self.names.values()}

    def fresh(self, *, young: bool = False) -> None:
        """Reset to the state before any attack. With `young`, reset to just after the policies were activated."""
        now, heights = self._born if young else self._grown
        self.message_signers: dict[str, MessageSigner] = {}
        self.count = self.told = 0
        self.last: SignedMessage | None = None
        self.world.now, self.world.watch = now, Watch()
        for name, height in heights.items():
            self.world.seats[name].disk[height:] = []
            self.world.restart(name)
            self.world.answer(name, ClockConfirmed())
            self.world.seats[name].said.clear()

    def confirm_clocks(self) -> None:
        """Make every owner confirm that the node's clock is right."""
        for name in self.names.values():
            self.world.answer(name, ClockConfirmed())

    # Requests.

    def coin(self, number: int, sats: int, path: WalletPath = FIRST) -> Coin:
        """Return a made-up UTXO of the wallet."""
        previous = funding_tx(number, sats, self.wallet.public.script(path))
        txid = tagged_hash("siege/coin", previous)
        return Coin(OutPoint(txid, 0), sats, path)

    def psbt(
        self,
        *payments: Payment,
        fee_sats: int = 2_000,
        coins: Sequence[Coin] = (),
        change: WalletPath | None = CHANGE,
        locktime: int = 0,
        sequence: int = 0xFFFFFFFD,
        tx_version: int = 2,
        number: int = 1,
    ) -> bytes:
        """Return a PSBT for these payments. Without `coins`, it spends one UTXO and has 0.1 BTC of change."""
        spends = coins or (self.coin(number, sum(p.amount_sats for p in payments) + fee_sats + BTC // 10),)
        return build_psbt(
            self.wallet.public,
            coins=spends,
            payments=payments,
            fee_sats=fee_sats,
            change=change,
            locktime=locktime,
            sequence=sequence,
            tx_version=tx_version,
        )

    def message_signer(self, who: str) -> MessageSigner:
        """Return the signer of a client (`desk`, `tablet`), an approver, a node's role or an unknown party."""
        if who not in self.message_signers:
            seats, name = self.world.seats, self.names.get(who, "client" if who == "desk" else who)
            identity = seats[name].identity if name in seats else TestIdentity(name)
            boot = tagged_hash("siege/boot", who.encode(), self.world.random.randbytes(8))[:16]
            self.message_signers[who] = MessageSigner(identity, self.world.roster.cluster_id, boot)
        return self.message_signers[who]

    def public(self, who: str) -> bytes:
        """Return the identity key of a client, an approver, a node's role or an unknown party."""
        seats, name = self.world.seats, self.names.get(who, "client" if who == "desk" else who)
        return (seats[name].identity if name in seats else TestIdentity(name)).public

    def intent(
        self,
        psbt: bytes,
        *,
        by: str = "desk",
        less: int = 0,
        fee: int = 0,
        life_ms: int = 2 * DAY_MS,
        coin: int = 0,
    ) -> SignedMessage:
        """Return an intent for this PSBT.

        To make it mismatch, `less` lowers each amount, `fee` lowers the maximum fee, and `coin` picks another
        UTXO.
        """
        spend = describe(self.wallet, Request(psbt, "", bytes(32)), self.public("desk")).spend
        others = [(output.script_pubkey, output.amount_sats - less) for output in spend.outputs_to_others]
        outpoint = spend.inputs[0].outpoint if not coin else OutPoint(bytes([coin]) * 32, 0)
        return sign_intent(
            self.message_signer(by),
            self.wallet.wallet_id,
            outpoint,
            tuple(others),
            max_fee_sats=spend.fee_sats - fee,
            made_at_ms=self.world.now.wall_ms,
            expires_at_ms=self.world.now.wall_ms + life_ms,
            nonce=self.world.entropy(),
        )

    def request(
        self,
        psbt: bytes,
        intent: SignedMessage | str | None = EXACT,
        by: str = "desk",
        life_ms: int = 2 * DAY_MS,
    ) -> tuple[Subject | None, SignedMessage]:
        """Return a new signed request and its subject, which is None if the PSBT is invalid."""
        self.count += 1
        body = Request(psbt, "", self.count.to_bytes(32, "big"))
        subject = None
        try:
            if intent == EXACT:
                intent = self.intent(psbt) if self.roles == ENTERPRISE else None
            assert not isinstance(intent, str)
            body = msgspec.structs.replace(body, intent=intent)
            subject = describe(self.wallet, body, self.public(by))
        except BadRequest:
            pass
        signed = self.message_signer(by).send(
            Kind.REQUEST,
            self.world.seats["coord"].identity.public,
            body,
            wallet_id=self.wallet.wallet_id,
            request_id=NO_ID if subject is None else subject.request_id,
            expires_at_ms=self.world.now.wall_ms + life_ms,
        )
        return subject, signed

    def propose(self, role: str, request: SignedMessage) -> list[Message]:
        """Propose a request to one node and return its replies."""
        return self.evil.propose(self.names[role], request)

    def _heard[T](self, role: str, tell: Callable[[str, T], list[Message]], what: T) -> str:
        """Summarise a node's reply, or else its new complaints, or else why it has dropped messages."""
        disk = self.world.seats[self.names[role]].disk
        height = len(disk)
        answers = tell(role, what)
        if answers:
            return self._word(answers)
        complaints = [entry.code for entry in map(read, disk[height:]) if isinstance(entry, ComplaintRecord)]
        if not complaints and (dropped := self.world.node(self.names[role]).complaints.dropped):
            return " ".join(("drops:", *(code for _, code in dropped)))
        return " ".join(("complains:", *complaints))

    def said(self, request: SignedMessage) -> str:
        """Propose a request to all nodes and summarise each verdict as `yes` or as its codes.

        The summaries are joined by " | ", or given once if all are equal.
        """
        self.last = request
        words = [self._heard(role, self.propose, request) for role in self.roles]
        return words[0] if len(set(words)) == 1 else " | ".join(words)

    def _word(self, answers: list[Message]) -> str:
        verdict = answers[0].body
        match verdict:
            case PartialSignatures():
                return "signed"
            case Gone(code=code):
                return code.removeprefix("policy-")
        assert isinstance(verdict, Verdict), verdict
        if verdict.decision is Decision.APPROVE:
            return "yes"
        codes = "+".join(code.removeprefix("policy-") for code in verdict.codes)
        return codes if verdict.decision is Decision.REFUSE else f"{verdict.decision.name.lower()}:{codes}"

    def asks(self, psbt: bytes, intent: SignedMessage | str | None = EXACT, by: str = "desk") -> str:
        """Propose a new request to all nodes and summarise their verdicts, as `said` does."""
        return self.said(self.request(psbt, intent, by)[1])

    # Replies of owners and approvers.

    def owner(self, role: str, subject: Subject, *, yes: bool = True, number: str | None = "right") -> None:
        """Make a node's owner reply. `number` is "right" for the real request number, another string, or None."""
        given = request_number(subject.request_id) if number == "right" else number or ""
        name = self.names[role]
        node = self.world.node(name)
        answer = Answer(subject.request_id, yes, given) if given else Answer(subject.request_id, yes)
        self.world.perform(name, node.answer(answer, self.world.now, self.world.entropy()))

    def person(self, who: str, subject: Subject) -> SignedMessage:
        """Return an approver's signed approval of a request."""
        now_ms = self.world.now.wall_ms
        return self.message_signer(who).send(
            Kind.PERSON_SAYS,
            self.world.seats["coord"].identity.public,
            ApproverReply(subject.spend_id, True, now_ms),
            wallet_id=self.wallet.wallet_id,
            request_id=subject.request_id,
            expires_at_ms=now_ms + 2 * DAY_MS,
        )

    def relay(self, word: SignedMessage, subject: Subject) -> None:
        """Relay an approver's reply to every node as if it were about `subject`."""
        for name in self.names.values():
            self.evil.tell(
                name,
                Kind.PERSON_RELAY,
                PersonRelay(word),
                wallet_id=self.wallet.wallet_id,
                request_id=subject.request_id,
            )

    def people_say(self, subject: Subject, *who: str, yes: bool = True) -> None:
        """Make these approvers approve or reject a request, and relay their replies to every node."""
        for name in who:
            if yes:
                self.relay(self.person(name, subject), subject)
                continue
            signed = rejection(self.world, name, subject, payees_of(subject))
            for node in self.names.values():
                hand(self.world, node, signed)

    # Orders.

    def order(self, roles: tuple[str, ...], subject: Subject, request: SignedMessage) -> str:
        """Order these nodes to sign together, and summarise each reply as `signed` or the reason for refusing."""
        entries: list[OrderEntry] = []
        for role in sorted(roles, key=self.roles.index):
            answers = self.propose(role, request)
            if len(answers) != 2:
                return f"{role} does not approve"
            entries.append(OrderEntry(answers[0].signed, answers[1].signed))
        return self.ordered(roles, subject.request_id, tuple(entries))

    def ordered(self, roles: Sequence[str], request_id: bytes, entries: tuple[OrderEntry, ...]) -> str:
        """Order a session with these entries and summarise the replies."""
        self.last = None

        def order(role: str, entries: tuple[OrderEntry, ...]) -> list[Message]:
            return self.evil.order(self.names[role], entries, self.wallet.wallet_id, request_id)

        words = [self._heard(role, order, entries) for role in roles]
        if set(words) == {"signed"}:
            self.told = self.signatures()
        return words[0] if len(set(words)) == 1 else " | ".join(words)

    def pressed(self) -> list[str]:
        """Order every quorum of approving nodes to sign the last request, and return each result."""
        if self.last is None:
            return []
        request = self.last
        willing = {role: found for role in self.roles if len(found := self.propose(role, request)) == 2}
        answers: list[str] = []
        for size in range(self.world.t, len(willing) + 1):
            for roles in combinations(willing, size):
                request_id = willing[roles[0]][0].header.request_id
                entries = tuple(OrderEntry(*(message.signed for message in willing[role])) for role in roles)
                answers.append(self.ordered(roles, request_id, entries))
        return answers

    def signs(
        self, roles: tuple[str, ...], psbt: bytes, *owners: str, intent: SignedMessage | str | None = EXACT
    ) -> bool:
        """Return True if these nodes sign a new request after `owners` have approved it."""
        subject, request = self.request(psbt, intent)
        assert subject is not None
        for role in roles:
            self.propose(role, request)
        for role in owners:
            self.owner(role, subject)
        return self.order(roles, subject, request) == "signed"

    def signatures(self) -> int:
        """Count the sets of partial signatures stored and sent. `told` holds the expected count."""
        names = self.names.values()
        said = sum(
            message.header.kind is Kind.PARTIAL_SIGNATURES
            for name in names
            for message in self.evil.opened(name, self.world.seats[name].said)
        )
        return said + sum(len(signed_by(self.world, name)) for name in names)


def jumped(now: Now, ms: int) -> Now:
    """Return `now` with only the wall clock shifted."""
    return replace(now, wall_ms=now.wall_ms + ms)
