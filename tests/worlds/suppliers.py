"""A company under the ready policy, in which payees are proposed to all nodes."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from worlds.members import MemberWorld
from worlds.spends import payment

from cluster.admin.control.pending import PayeeProposed
from cluster.admin.policy.payee_views import payee_at_approver
from cluster.admin.status.node_facts import heads_facts
from cluster.io.settings.named_amounts import typed_parts
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.payee_drafts import Draft
from cluster.protocol.board.payee_names import added_names
from cluster.protocol.board.statements import statement_id
from cluster.protocol.board.table import RULES
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import NEVER, NoBody, SignedStatement, Statement, StatementKind
from cluster.protocol.messages.changes.payees import ProposedAmounts, ProposedPayee
from cluster.protocol.messages.codec import MessageSigner, encode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.log import NO_WALLET, Head
from cluster.protocol.records.signer.payees import LIFE_MS
from cluster.protocol.requests.changes.amount_changes import WalletShape, is_lowering
from cluster.protocol.requests.changes.payee_proposals import Action
from cluster.signer.node.owner_commands import Answer
from taproot import Network, address_to_script, script_to_address

HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS
COOLDOWN_MS = 48 * HOUR_MS + 120_000

COMPANY = (Path(__file__).parents[2] / "configs" / "company.yaml").read_text()
RULE = "change: {people: {treasurer: 2}, cooldown: 48h, payees: suppliers, amounts: true}"
PEOPLE = {"ann": ("treasurer",), "ben": ("treasurer", "board"), "cara": ("treasurer",), "ivy": ("intern",)}


def address(number: int) -> str:
    return str(script_to_address(b"\x00\x14" + number.to_bytes(20, "big"), Network.REGTEST))


ACME, OTHER = address(1), address(2)


def with_rule(rule: str) -> str:
    """Return the company's policy with another `change:`."""
    assert RULE in COMPANY
    return COMPANY.replace(RULE, f"change: {{{rule}, payees: suppliers}}")


class Proposing:
    """What owners and approvers do about payees, for any world."""

    def key(self, seat: str) -> bytes:
        return self.seats[seat].identity.public

    def propose_payee(
        self, who: str = "ann", to: str = ACME, name: str = "acme", wallet_id: bytes = NO_WALLET
    ) -> bytes:
        """Make an owner or approver propose a payee, and return the id once it has spread."""
        return Proposing.propose_to_all(self, who, Draft(Action.ADD, (to,), name, wallet_id))

    def disallow(self, who: str = "ann", *to: str, wallet_id: bytes = NO_WALLET) -> bytes:
        """Make an owner or approver remove a payee, and return the id once it has spread."""
        return self.propose_to_all(who, Draft(Action.REMOVE, to or (ACME,), "", wallet_id))

    def parts(self, typed: dict[str, str], node: str = "node0"):
        kept, charter = self.node(node).policies.profiles.kept[NO_WALLET], self.wallet.charter
        return typed_parts(kept.text, kept.base, typed, WalletShape(charter.t, charter.n))

    def propose_amounts(self, typed: dict[str, str], node: str = "node0") -> bytes:
        """Make an owner propose amounts as `assent policy amounts` does."""
        return self.propose_to_all(node, Draft(Action.AMOUNTS, parts=self.parts(typed, node)))

    def propose_to_all(self, who: str, draft: Draft) -> bytes:
        if who in self.people:
            person = self.fetch(who)
            self.perform(who, person.propose_to_all(draft, self.now, self.entropy()))
            made = [person.payees.proposed]
        else:
            node, made = self.node(who), []
            handler = node.policies.payee_gate.opened()
            draft = draft.with_wallet_ids(node.judge.profiles.wallets)
            act = lambda turn: made.append(handler.propose(draft, turn))  # noqa: E731
            self.perform(who, node.visited(act, self.now, self.entropy()))
        self.run(ms=500)
        return made[0].id

    def reply(self, payee_id: bytes, *parties: str, yes: bool = True) -> None:
        """Make owners and approvers consent or cancel, one after another."""
        for who in parties:
            if who in self.people:
                self.perform(who, self.fetch(who).answer_payee(payee_id, yes, self.now, self.entropy()))
            else:
                self.answer(who, Answer(payee_id, yes))
            self.run(ms=500)

    def fetch(self, who: str):
        """Run a new command on a device, which fetches the proposals, and return the device."""
        self.restart(who)
        device = self.seats[who].machine
        assert self.run(lambda: device.has_proposals, ms=20_000)
        return device

    def names(self, who: str = "client") -> dict[str, str]:
        """Return the names that `assent pay` learns on a device or at a node."""
        machine = self.node(who) if who in self.node_names else self.fetch(who)
        return added_names(machine.board, self.wallet.charter)

    def seen_by(self, who: str, payee_id: bytes) -> PayeeProposed:
        person = self.fetch(who)
        return payee_at_approver(person, person.payees.book.dossiers[payee_id], self.now.wall_ms)

    def dossier(self, payee_id: bytes, node: str = "node0") -> Dossier:
        return self.node(node).policies.payees.dossiers[payee_id]

    def ends(self, payee_id: bytes, *nodes: str) -> set[tuple[str, str]]:
        """Return the states, with their reasons, that these nodes or else all have decided for themselves."""
        reports = (self.dossier(payee_id, node).reports[self.key(node)] for node in nodes or self.node_names)
        return {(report.state, report.why) for report in reports}

    def listing(self, to: str = ACME) -> set[str]:
        """Return the running nodes whose default policy lists an address."""
        running = (name for name in self.node_names if hasattr(self.seats[name].machine, "policies"))
        script = address_to_script(to, Network.REGTEST)
        return {
            it
            for it in running
            if script in self.node(it).policies.profiles.profile_for(NO_WALLET).listed_scripts
        }

    def usual(self, *nodes: str) -> list[int]:
        """Return the largest payment of the first tier at these nodes, or at all."""
        profiles = (
            self.node(name).policies.profiles.profile_for(NO_WALLET) for name in nodes or self.node_names
        )
        return [
            next(it.value for it in profile.tiers[0].clauses if it.key == "sent_up_to")
            for profile in profiles
        ]

    def text(self, node: str = "node0") -> str:
        return self.node(node).policies.profiles.kept[NO_WALLET].text

    def lifted(self, node: str) -> list[str]:
        """Return the advice of `status` about the stops that only this node still obeys."""
        alarms = heads_facts(self.node(node), self.now).alarms
        return [alarm.do for alarm in alarms if alarm.code == "stop-lifted"]

    def asked(self, node: str) -> list[bytes]:
        return [question.subject for question in self.node(node).questions(self.now)]


class SupplierWorld(Proposing, MemberWorld):
    """Three nodes, three treasurers (ben is also on the board), an intern, and a wallet."""

    def __init__(self, policy: str = COMPANY, t: int = 2, n: int = 3, **more) -> None:
        super().__init__(policy, t, n, people=PEOPLE, **more)
        self.wallet = self.make_wallet()
        self.wait(1_000)
        self.everyone = set(self.node_names)

    def add(self, to: str = ACME, name: str = "acme") -> bytes:
        """Add a payee in the ordinary way."""
        payee_id = self.propose_payee("ann", to, name)
        self.reply(payee_id, "ben")
        self.wait(COOLDOWN_MS)
        return payee_id

    def is_paid_unasked(self, to: str = ACME) -> bool:
        psbt = payment(self.wallet, script=address_to_script(to, Network.REGTEST), label=self.entropy().hex())
        view = self.request(self.wallet, psbt)
        return self.run(lambda: view.final is not None, ms=8_000)

    def signed(self, author, kind, subject, body=NoBody(), **fields) -> SignedStatement:  # noqa: B008
        """Return a statement that no device has checked or stored."""
        signed_ms, life_ms = fields.pop("signed_ms", self.now.wall_ms), RULES[kind].life_ms
        usual = {
            "cluster_id": self.roster.cluster_id,
            "wallet_id": NO_ID,
            "until_ms": NEVER if life_ms is None else signed_ms + 2 * LIFE_MS,
            "after": (),
            "salt": self.entropy()[:16],
        }
        statement = Statement(
            author=self.key(author),
            kind=kind,
            subject=subject,
            body=encode(body),
            signed_ms=signed_ms,
            **usual | fields,
        )
        signer = MessageSigner(self.seats[author].identity, self.roster.cluster_id, bytes(16))
        return Turn(self.now, self.entropy(), Head(), signer).sign_statement(statement)

    def made_up(self, author: str, *consenting: str, addresses=(ACME,), name="acme", **fields):
        """Return the id and the statements of a proposed payee with its consents."""
        body = ProposedPayee(addresses, name)
        return self.packed(author, StatementKind.PAYEE_PROPOSAL, body, *consenting, **fields)

    def made_up_removal(self, author: str, *consenting: str, addresses=(ACME,), **fields):
        return self.packed(author, StatementKind.REMOVAL, ProposedPayee(addresses, ""), *consenting, **fields)

    def made_up_amounts(self, author: str, parts, *consenting: str, **fields):
        kind = StatementKind.LOWERING if is_lowering(parts) else StatementKind.AMOUNTS_PROPOSAL
        return self.packed(author, kind, ProposedAmounts(parts), *consenting, **fields)

    def packed(self, author, kind, body, *consenting: str, **fields) -> tuple[bytes, list[SignedStatement]]:
        proposal = self.signed(author, kind, NO_ID, body, **fields)
        key = statement_id(proposal)
        consent = StatementKind.CONSENT if RULES[kind].life_ms else StatementKind.LOWERING_CONSENT
        return key, [proposal, *(self.signed(who, consent, key) for who in consenting)]

    def replay_of(self, payee_id: bytes, node: str = "node0") -> list[SignedStatement]:
        """Return a proposal and its consents, as a coordinator can keep them."""
        board = self.node(node).board
        consents = board.on(StatementKind.CONSENT, payee_id) + board.on(
            StatementKind.LOWERING_CONSENT, payee_id
        )
        return [kept.signed for kept in (board.get(payee_id), *consents)]

    def push(self, *batches: list[SignedStatement], to: tuple[str, ...] = ()) -> None:
        """Hand these statements to some nodes, or to all."""
        statements = [signed for batch in batches for signed in batch]
        for name in to or self.node_names:
            node = self.node(name)
            self.perform(name, node.visited(partial(node.board.take, statements), self.now, self.entropy()))
        self.settle()

    def withhold(self, *ids: bytes) -> set[bytes]:
        """Make the coordinator drop the statements with these ids and those about them. The set can be changed."""
        board, withheld = self.coordinator.board, set(ids)
        is_wanted = board._is_wanted
        board._is_wanted = lambda it, key, now: (
            withheld.isdisjoint({key, it.subject}) and is_wanted(it, key, now)
        )
        return withheld
