"""A company under the ready policy, in which payees are proposed to all nodes."""

from __future__ import annotations

from pathlib import Path

from worlds.evil import admit
from worlds.members import MemberWorld
from worlds.spends import payment

from cluster.admin.payee_views import payee_at_approver
from cluster.admin.pending import PayeeProposed
from cluster.io.settings.named_amounts import typed_parts
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.kinds import NO_ID, Body, Kind, SignedMessage
from cluster.protocol.messages.payees import PackedDossier, PayeeProposal, PayeeReply, Payees, Proposal
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.payees import LIFE_MS
from cluster.protocol.requests.amount_changes import WalletShape
from cluster.protocol.requests.payee_book import Dossier
from cluster.protocol.requests.payee_drafts import Draft
from cluster.protocol.requests.payee_proposals import Action, message_kind, proposal_id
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
        self.perform(who, device.refresh_payees(self.now, self.entropy()))
        assert self.run(lambda: device.payees.is_loaded(device.coordinator), ms=20_000)
        return device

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

    def text(self, node: str = "node0") -> str:
        return self.node(node).policies.profiles.kept[NO_WALLET].text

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

    def signed(
        self, author: str, kind: Kind, body: Body, request_id: bytes = NO_ID, to: bytes = NO_ID
    ) -> SignedMessage:
        signer = MessageSigner(self.seats[author].identity, self.roster.cluster_id, self.entropy()[:16])
        return signer.send(kind, to, body, request_id=request_id, expires_at_ms=self.now.wall_ms + 60_000)

    def made_up(self, author: str, *consenting: str, **fields) -> tuple[bytes, PackedDossier]:
        """Return the id and the dossier of a proposal that no device has checked."""
        now_ms = self.now.wall_ms
        usual = {
            "addresses": (ACME,),
            "name": "acme",
            "made_at_ms": now_ms,
            "expires_at_ms": now_ms + LIFE_MS,
        }
        return self.packed(author, PayeeProposal(**{**usual, "nonce": self.entropy(), **fields}), *consenting)

    def packed(self, author: str, body: Proposal, *consenting: str) -> tuple[bytes, PackedDossier]:
        payee_id = proposal_id(self.roster.cluster_id, NO_ID, self.key(author), body)
        replies = tuple(self.signed(who, Kind.PAYEE_REPLY, PayeeReply(True), payee_id) for who in consenting)
        return payee_id, PackedDossier(self.signed(author, message_kind(body), body, payee_id), replies)

    def push(self, *dossiers: PackedDossier, to: tuple[str, ...] = ()) -> None:
        """Make the coordinator hand these dossiers to some nodes, or to all."""
        for name in to or self.node_names:
            sent = self.signed("coord", Kind.PAYEES, Payees((), (), dossiers, False), to=self.key(name))
            admit(self.node(name), self.key("coord"))
            step = self.node(name).receive(
                self.key("coord"), sent.letter, sent.signature, self.now, self.entropy()
            )
            self.perform(name, step)
        self.settle()
