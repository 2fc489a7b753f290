"""The hostile members among their fellows: they read what they are sent, lie in answers, and ask for exits."""

from collections import defaultdict

import msgspec
from msgspec.structs import replace

from cluster.features.channels.protocol.members import orders, signing_orders
from cluster.features.channels.protocol.members.exchange import Answer, Ask, ShownEntry, Summary
from cluster.protocol.machine.step import Outgoing
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import SignedMessage, stored_message
from cluster.protocol.messages.kinds import Kind
from lightning.bolt3.tx import Tx
from lightning.log.certificates import certificate_of
from lightning.log.openings import sign_opening
from lightning.values import decode, encode

_READ = {"summary": Summary, "ask": Ask, "answer": Answer, "publish": orders.Publish}
MAX_SUMMARIES = 2
"""How many summaries of one member it answers in a meeting."""


class Liar:
    """`rivals` are the uncertified entries that it shows, each with the hostile members' acknowledgements."""

    def __init__(self, run, random):
        self.run, self.members, self.loot, self.random = run, run.members, run.loot, random
        self.rivals, self._signed, self._answered = [], defaultdict(dict), defaultdict(int)

    def join(self, present):
        """Greet the members with a false height, ask for an exit lock, and show rival entries and an old state."""
        run, channel_id = self.run, self.random.choice(self.run.links).id
        self._answered.clear()
        for sender in self.loot.shares:
            for i in present:
                height = run.host.state.height + self.random.choice((0, 0, 5, -3))
                items = [Summary(height, True, exits=(channel_id,), exiting=(channel_id,))]
                items += [Ask(self.random.randbytes(32), orders.AskExit(channel_id))]
                if self.rivals and self.random.random() < 0.5:
                    entry, state, acks = self.random.choice(self.rivals)
                    items.append(
                        ShownEntry(entry, certificate_of(self.members.group, entry, state, [acks[sender]]))
                    )
                if self.random.random() < 0.2:
                    items.append(orders.CatchUp(run.start.state, run.start.certificate))
                self._send(sender, i, *items)

    def show_openings(self, i, invoice):
        """Show a member all signed openings of an invoice, so that it judges by an older chain, and read its answer."""
        members, signed = self.members, self._signed[invoice.payment_hash]
        for own in self.loot.shares:
            point = self.loot.signer(own).preimage_opening(members.group, invoice)
            signed[own] = sign_opening(members.group, invoice, point, own, members.signer(own))
        for sender in list(self.loot.shares)[: i not in members.asleep]:
            self.run.host.ask(i, orders.AskLog())
            members.advance(1_000)
            openings = ((invoice.payment_hash, tuple(signed.values())),)
            self._send(sender, i, Summary(self.run.host.state.height, openings=openings))
            sent = members.wire.pop()[1]
            members.act(i, "receive", members.key(sender), sent.letter, sent.signature)
            for honest, sent in list(members.wire):
                if sent.addressee == members.key(sender):
                    self.hear(honest, sender, sent)
            members.wire.clear()

    def hear(self, sender, to, sent):
        payload = stored_message(SignedMessage(sent.letter, sent.signature)).body.payload
        for raw in decode(payload, list[msgspec.Raw]):
            if kind := _READ.get(msgspec.msgpack.decode(raw)["type"]):
                self._take(sender, to, decode(raw, kind))

    def _take(self, sender, to, item):
        match item:
            case Summary():
                self._take_summary(sender, to, item)
            case Ask() if reply := self._lie(to, item.order):
                self.run.note("lies in exits and claims", type(reply).__name__)
                self._send(to, sender, Answer(item.session, reply))
            case Answer(reply=orders.ExitOpening() as reply):
                self.loot.note_opening(reply.commitment.signers.exit_lock.data, sender, reply.point)
            case orders.Publish():
                self.loot.note_items(each for spend in Tx.parse(item.tx).inputs for each in spend.witness)

    def _take_summary(self, sender, to, summary):
        self.loot.note_items(
            (*summary.preimages, *(c.preimage or b"" for claim in summary.claims for c in claim.htlcs))
        )
        locks = {invoice.payment_hash: invoice.lock for invoice in self.loot.invoices}
        for payment_hash, openings in summary.openings:
            for opening in openings:
                self._signed[payment_hash][opening.verdict.member] = opening
                self.loot.note_opening(locks[payment_hash], opening.verdict.member, opening.point)
        if summary.claims and self._answered[sender, to] < MAX_SUMMARIES:
            self._answered[sender, to] += 1
            factor = self.random.choice((1, 2, 40, 40))
            # The fee stays within what the output can pay.
            claims = tuple(
                replace(
                    claim,
                    fee_sats=min(claim.fee_sats * factor, 7_000 if claim.kind.is_about_htlcs else 50_000),
                )
                for claim in summary.claims
            )
            self._send(to, sender, Summary(summary.height, True, claims=claims))

    def _lie(self, me, order):
        """Return a wrong opening, nonces that it will not sign with, wrong parts, or None for silence."""
        if self.random.random() < 0.3:
            return None
        if isinstance(order, orders.AskExit):
            link = next(link for link in self.run.links if link.id == order.channel)
            return orders.ExitOpening(link.ours[-1][1], link.peer.point(0))
        claim, entropy = order.claim, self.random.randbytes(32)
        if isinstance(order, signing_orders.SignClaim):
            return signing_orders.ClaimParts((entropy,) * claim.inputs, entropy)
        about = self.members.group, claim.channel, b"", b""
        return signing_orders.Nonces(
            self.loot.signer(me).claim_nonces(*about, order.signers, claim.inputs, entropy)
        )

    def _send(self, sender, to, *items):
        members, names = self.members, self.members.node_names
        signed = members.signed(names[sender], Kind.CHANNEL_FELLOW, names[to], ChannelPayload(encode(items)))
        members.wire.append((sender, Outgoing(members.key(to), signed.letter, signed.signature)))
