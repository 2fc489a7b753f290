"""The in-process cluster between a payer `up` and a payee `down`. We have 300,000 sat in each channel."""

from hashlib import sha256
from typing import NamedTuple

from worlds.bolt_peer import BoltPeer
from worlds.channel_members import HOST
from worlds.forwarding import send_terms
from worlds.many_peers import Many
from worlds.nested import fresh, number, scalar
from worlds.two_channels import ManyChannels

from cluster.features.channels.protocol.clients.route_terms import own_alias
from cluster.signer.judge.profiles import Texts, texts_of
from lightning.onion.failures import open_failure
from lightning.onion.packet import wrap
from lightning.onion.payloads import final_payload, forward_payload
from lightning.wire import messages as wire

MSAT, FEE_MSAT, OURS_MSAT = 5_000_123, 6_000, 300_000_000


class Sent(NamedTuple):
    """The payer's HTLC, and what the payee's invoice would give for it."""

    payer: BoltPeer
    id: int
    preimage: bytes

    @property
    def result(self):
        """The preimage or the failure code, once there is one."""
        return self.payer.results.get(self.id)

    @property
    def failure(self):
        *_, last = (it for it in self.payer.heard if isinstance(it, wire.UpdateFailHtlc) and it.id == self.id)
        return open_failure(self.payer._onion_secrets[self.id], last.reason)


class Forwarding:
    """A mixin for a `channels.Cluster` with two books. `ids` has the channel of `up` and of `down`."""

    def with_one_peer(self):
        """Open both channels on one connection, for clusters that have no more."""
        self.up = self.accept().peer
        self.ids, self.peer = {self.up: self.channel_id}, ManyChannels(self.up)
        self.down = self.accept().peer.sides[-1]
        self.ids[self.down] = self.channel_id
        return self.allow()

    @property
    def state(self):
        return self.hosted().parts.records.state

    @property
    def forwarder(self):
        return self.hosted().money.forwarder

    def allow(self, least=0, most=1_000_000, open_sats=500_000, ids=None):
        """Give every member this rule, with a fee of 1 sat and 0.1%. Without any `ids`, forwarding is off."""
        ids = self.ids.values() if ids is None else ids
        ranges = ", ".join(f'"{key.hex()}": {{min: {least}sat, max: {most}sat}}' for key in ids)
        rule = f"  forward: {{channels: {{{ranges}}}, open: {open_sats}sat, fee: 1sat, fee_share: 0.1%}}\n"

        def edit(text):
            text = "".join(line for line in text.splitlines(True) if not line.startswith("  forward:"))
            return text.replace("\nchannels:\n", "\nchannels:\n" + rule * bool(ids))

        return self.edit_policies(edit)

    def edit_policies(self, edit):
        for name in self._running_nodes():
            node, at_ms, wallet_id = self.node(name), self.now.wall_ms, self.wallet.wallet_id
            profiles = node.policies.profiles
            text = edit(texts_of(profiles.kept[wallet_id]).text)
            record = profiles.entry_of(Texts(text), wallet_id, at_ms=at_ms, policy_ms=at_ms)
            self.perform(
                name,
                node.visited(lambda turn, r=record: turn.store(r, self.wallet.wallet_id), self.now, fresh()),
            )
        self.run(ms=6_000)
        return self

    def offer(self, msat=MSAT, *, fee_msat=None, blocks=80, delta=288, back=False, sign=True, **wrong):
        """Let the payer add an HTLC. `wrong` replaces the `scid`, our `payload`, the `payee` or its `secret`."""
        payer, payee = (self.down, self.up) if back else (self.up, self.down)
        preimage, expiry = payee.network.invoice(msat, self.now_s)[1], self.blocks.tip + blocks
        terms = payee.network.invoices[sha256(preimage).digest()][1]
        ours = forward_payload(msat, expiry, wrong.get("scid", own_alias(self.ids[payee])))
        theirs = final_payload(msat, expiry, wrong.get("secret", terms.secret), msat)
        hops = (self.node_id, wrong.get("payload", ours)), (wrong.get("payee", payee.node_id), theirs)
        onion = wrap(hops, terms.payment_hash, scalar(number()))
        fee_msat = 1_000 + msat // 1_000 if fee_msat is None else fee_msat
        htlc_id = payer._add(msat + fee_msat, terms.payment_hash, expiry + delta, onion.packet)
        payer._onion_secrets[htlc_id] = onion.secrets
        if sign:
            payer._sign()
        return Sent(payer, htlc_id, preimage)

    def forward(self, msat=MSAT, **terms):
        """Do `offer`, and wait for the end."""
        sent = self.offer(msat, **terms)
        self.wait_quiet()
        return sent

    def held(self, msat=MSAT, **terms):
        """Do `offer`, and wait until the payee holds the HTLC. `down.release` ends that."""
        self.down.network.is_holding, sent = True, self.offer(msat, **terms)
        self.wait(lambda: sha256(sent.preimage).digest() in self.down.network.held)
        return sent

    def wait_quiet(self):
        self.wait(lambda: self.up.is_quiet and self.down.is_quiet)

    def gains_msat(self):
        """Return what we have gained in each channel, by its peer's account."""
        return tuple(peer.balances.theirs_msat - OURS_MSAT for peer in (self.up, self.down))


class Router(Forwarding, Many):
    """Each channel has its own peer. `scid` is the real short id of `down`'s."""

    def __init__(self, t=2, n=3, **more):
        super().__init__(t, n, **more)
        self.ids = {self.add_peer(): self.channel_id for _ in range(2)}
        (self.up, self.down), self.scid = self.ids, send_terms(self)
        self.allow()

    def use(self, peer):
        super().use(peer)
        self.channel_id = getattr(self, "ids", {}).get(peer, self.channel_id)

    def reconnect(self):
        for peer in self.ids:
            self.use(peer)
            self.cut()
            self.connect()

    def restart_host(self):
        self.restart(HOST)
        self.reconnect()
