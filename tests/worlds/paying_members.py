"""Real members that judge payments. The test is their client and their host, and makes no HTLCs."""

from functools import cache
from typing import NamedTuple

from worlds import channel_members
from worlds.channel_members import HOST, TIP
from worlds.nested import fresh, scalar

from cluster.features.channels.protocol.members import payment_orders
from cluster.features.channels.protocol.subjects import payment_of
from cluster.protocol.messages.codec import open_message
from cluster.protocol.messages.kinds import Kind, Propose, Request, SignedMessage
from cluster.protocol.requests.payment_orders import PaymentOrder, write_order
from cluster.protocol.requests.subject import describe
from cluster.signer.judge.chain_report import WalletOnChain
from cluster.signer.judge.grants import GrantBody, sign_grant
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import Answer, ClockConfirmed, GrantGiven
from lightning.invoices import InvoiceTerms, write_invoice
from lightning.log.certificates import certificate_of, sign_ack
from lightning.log.state import Payment, State
from lightning.log.steps import CertifiedEntry, End, Entry, Pay
from lightning.node_key import NodeKey
from policy.budget.bookings import EVER_MS, WALLET
from taproot import NODE

DAY_MS = 86_400_000


@cache
def node_key(number=7):
    return NodeKey(scalar(number))


PAYEE = NODE + node_key().node_id


def policy(tiers, velocity="unlimited", more=""):
    return f"""\
schema: 1
name: paying
network: regtest
channels: {{dealers: {{client: 1btc}}, max: 0.1btc, funding: {{window: 7d, sum: 1btc}}}}
limits:
  amount: {{sent: unlimited}}
  fee: {{max_share: unlimited}}
  velocity: {velocity}
tiers: [{tiers}]
{more}
"""


class Order(NamedTuple):
    request: SignedMessage
    payment: Payment
    invoice: str


class Payers(channel_members.World):
    """A wallet with the built-in policy or `text`."""

    def __init__(self, t=2, n=3, text=""):
        super().__init__(t, n)
        self.wallet_id = self.wallet.wallet_id
        for member in self.members:
            self.wake(member)
            if text:
                self.adopt(member, text)

    def wake(self, member):
        self.nodes.answer(member.name, ClockConfirmed())
        self.nodes.see_chain(member.name, {self.wallet_id: WalletOnChain()})

    def restart(self, member):
        member.restart()
        self.wake(member)

    def adopt(self, member, text):
        """Activate a policy without the cooldown."""
        at_ms = self.nodes.now.wall_ms
        record = member.node.policies.profiles.entry_of(
            Texts(text), self.wallet_id, at_ms=at_ms, policy_ms=at_ms
        )
        step = member.node.visited(lambda turn: turn.store(record, self.wallet_id), self.nodes.now, fresh())
        self.nodes.perform(member.name, step)

    def grant(self, sum_sats, payments=100_000, must_sign=""):
        now_ms = self.nodes.now.wall_ms
        body = GrantBody(
            self.wallet_id, PAYEE, sum_sats, now_ms + 2 * DAY_MS, payments, must_sign, now_ms, fresh()
        )
        for member in self.members:
            self.nodes.answer(member.name, GrantGiven(*sign_grant(body, member.sign)))

    def invoice(self, msat, key=None, life_s=7 * 86_400):
        terms = InvoiceTerms(msat, fresh(), fresh(), self.nodes.now.wall_ms // 1000, life_s, "tea")
        return write_invoice(key or node_key(), "regtest", terms)

    def order(
        self,
        sats=100,
        *,
        invoice="",
        cap=5_000,
        last_block=TIP + 2_000,
        ahead=128,
        sender="client",
        loop=None,
        msat=None,
        **more,
    ):
        invoice = invoice or self.invoice(round(1000 * sats))
        content = write_order(
            PaymentOrder(invoice, cap, last_block, self.state.height + ahead, loop, msat=msat)
        )
        body = Request(content, "", fresh(), **more)
        subject = describe(self.wallet, body, self.nodes.seats[sender].identity.public)
        ids = {"wallet_id": self.wallet_id, "request_id": subject.request_id}
        return Order(
            self.nodes.signed(sender, Kind.REQUEST, HOST, body, DAY_MS, **ids), payment_of(subject), invoice
        )

    def asked(self, order, by=None, approvals=()):
        """Return the members' replies to `AskPayment`."""
        ask = payment_orders.AskPayment(order.request, approvals)
        return [self.members[i].batch(ask)[0] for i in (self.everyone if by is None else by)]

    def tags(self, order, by=None, approvals=()):
        """Return the tags of the members' refusals, with None for an approval."""
        return {getattr(reply, "tag", None) for reply in self.asked(order, by, approvals)}

    def pay(self, order, by=None, approvals=()):
        """Return the step that enters a payment with the members' verdicts."""
        return Pay(order.payment, tuple(reply.verdict for reply in self.asked(order, by, approvals)))

    def fail(self, order, **how):
        self.commit(Pay(order.payment), End(order.payment), **how)

    def proof(self, *ends, by=None):
        """Return a certified entry that the members' keys sign directly, since a success would need HTLCs."""
        entry = Entry(self.state.height + 1, None, ends)
        signers = [self.members[i] for i in (self.everyone if by is None else by)]
        acks = [sign_ack(self.group, entry, State(), m.index, bytes(32), (), m.sign) for m in signers]
        return CertifiedEntry(entry, certificate_of(self.group, entry, State(), acks))

    def succeed(self, *paid, fee_msat=0):
        proof = self.proof(*(End(order.payment, order.payment.msat + fee_msat, fresh()) for order in paid))
        for member in self.members:
            member.ask(payment_orders.ShowEnded(proof))

    def approval(self, order, index):
        """Propose a request as a coordinator's job does. Return the member's messages, by kind."""
        name, ids = self.members[index].name, {"wallet_id": self.wallet_id, "request_id": order.payment.id}
        step = self.nodes.tell(name, Kind.PROPOSE, Propose(order.request), **ids)
        sent = (open_message(o.letter, o.signature, self.group.members[index]) for o in step.send)
        return {
            message.header.kind: message for message in sent if message.header.request_id == order.payment.id
        }

    def approvals(self, order, by):
        return tuple(self.approval(order, index)[Kind.VERDICT].signed for index in by)

    def owners_say(self, order, *, yes, by=None):
        for index in self.everyone if by is None else by:
            self.nodes.answer(self.members[index].name, Answer(order.payment.id, yes))

    def used(self, index=0, scope=WALLET):
        """Return the sats, number and fees of all that a member has booked."""
        usage = self.members[index].node.judge.book_of(self.wallet_id).usage(EVER_MS, scope)
        return usage.sum_sats, usage.count, usage.fees_sats
