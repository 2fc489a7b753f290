"""Members with forwards on a chain that the test controls: their claims alone, or whole nodes without a host."""

from msgspec.structs import replace
from worlds import channel_log, channel_members
from worlds.channel_chain import PEER_SCRIPT
from worlds.channel_fellows import DUTY_MS, Unhosted
from worlds.channel_htlcs import HtlcWatchers
from worlds.channel_members import HOST, Remote
from worlds.forwarding_log import Forwards

from lightning.bolt3.commitment import funding_output
from lightning.bolt3.tx import Output, Tx
from lightning.duties import our_commitment
from lightning.log.forwarding import DELTA_BLOCKS
from lightning.log.state import Forward, Forwarding, ForwardStage, Part
from lightning.sightings import Mined


class ForwardWatchers(HtlcWatchers):
    """Members whose state the test sets. The first channel is an outgoing one, and the last is `upstream`."""

    def forward(self, *by_channel, paying=()):
        """Fund a channel for each list of our HTLCs, and forward those in this order. `paying` join the first."""
        self.chain.has_witnesses = self.chain.checks_witnesses = True
        sent = []
        for htlcs in by_channel:
            channel = self.open(*htlcs, *(() if self.channels else paying))
            sent += [(channel.id, each) for each in htlcs]
        came = [replace(each, is_ours=False, expiry=each.expiry + DELTA_BLOCKS) for _, each in sent]
        self.upstream, forwards = self.open(*came), []
        for height, ((channel_id, ours), theirs) in enumerate(zip(sent, came, strict=True)):
            part = Part(self.upstream.id, theirs.id, theirs.msat, theirs.expiry)
            forward = Forward(ours.payment_hash, part, channel_id, ours.msat, ours.expiry, height)
            forwards.append(Forwarding(forward, ForwardStage.ADDED, ours.id))
        ids = {each.id for each in paying}
        payments = tuple(held for held in self.fields["payments"] if held.parts[0].id in ids)
        self.fields |= {"accepted": (), "payments": payments, "forwards": tuple(forwards)}
        self.set()

    def change_forwards(self, **changes):
        self.fields["forwards"] = tuple(replace(held, **changes) for held in self.fields["forwards"])
        self.set()

    def mine_to(self, height):
        self.mine(empty=height - self.chain.height)

    def overdue(self):
        return self.members[0].claiming.overdue()


class ForwardNodes(Forwards, channel_members.World):
    """Whole nodes with two channels. The test is their host and both peers, and signs the verdicts on forwards."""

    propose = channel_log.World.propose

    def __init__(self, t=2, n=3):
        nodes = self.nodes = Unhosted(t, n, books=0)
        nodes.stop(HOST)
        self.wallet, self.members = nodes.wallet, [Remote(self, index) for index in range(n)]
        held = self.members[0].member.membership
        self.group, self.state, self.certificate, self.entries = held.group, held.state, held.certificate, []
        self.signers, self.everyone, self.preimages = tuple(range(t)), tuple(range(n)), {}
        self.open_both()
        for terms in (channel.terms for channel in self.state.channels):
            outputs = Output(50_000, PEER_SCRIPT), funding_output(terms)
            nodes.blocks.mined.append((nodes.blocks.tip, Mined(terms.txid, (), outputs, False, b"")))
            nodes.blocks.unspent[terms.txid, terms.vout] = outputs[1]
        nodes.mine(6)

    def exits_at(self, height):
        """Return our commitment of the current channel, mined, if the members publish it at this height, or None."""
        nodes, terms = self.nodes, self.channel.terms

        def found():
            return [key for key, tx in nodes.blocks.mempool.items() if tx.inputs[0].txid == terms.txid]

        nodes.mine_to(height)
        if not nodes.run(found, ms=DUTY_MS):
            return None
        [txid] = found()
        nodes.mine()
        return our_commitment(self.channel, txid)

    def peer_takes(self, ours):
        """Mine a spend of the one HTLC of our commitment by its preimage. This chain runs no scripts."""
        [out] = ours.htlcs
        witness = bytes(64), self.preimages[out.htlc.payment_hash], *out.tree.proof(out.tree.leaves[1])
        self.nodes.blocks.offer(Tx(out.second.inputs, (Output(1_000, PEER_SCRIPT),)).witnessed(witness))
        self.nodes.mine()

    def claims(self, ours):
        """Return True if the members broadcast the second level for the one HTLC of our mined commitment."""
        [out], chain = ours.htlcs, self.nodes.blocks
        return self.nodes.run(
            lambda: any(tx.outputs[0] == out.second.outputs[0] for tx in chain.mempool.values()), ms=DUTY_MS
        )

    def fates(self, index):
        return [fact.kind for fact, _ in self.members[index].report().facts if fact.htlc is not None]
