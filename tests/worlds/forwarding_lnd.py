"""A cluster of real processes that forwards between two lnd nodes, `alice` and `bob`. Each side owns half a channel."""

import os
import re
from contextlib import ExitStack, closing, contextmanager

from e2e.tour import REPOSITORY
from worlds.channel_cluster import WALLET, channel_cluster
from worlds.lnd import Lnd

from cluster.features.channels.protocol.clients.route_terms import own_alias

CHANNEL_SATS, BASE_MSAT, PPM, DELTA = 4_000_000, 1_000, 1_000, 288


def fee_msat(msat):
    return BASE_MSAT + msat * PPM // 10**6


def without_cooldown(policy):
    """Let a looser policy apply after a second, since a channel's id is known only when it is open."""
    return re.sub(r"cooldown: \w+", "cooldown: 1s", policy).replace("\n  nodes: [phone]\n", "\n")


def hint(node_id, scid, **changes):
    """Return lnd's `route_hints` for a payer that has a channel to this node."""
    terms = {"fee_base_msat": BASE_MSAT, "fee_proportional_millionths": PPM, "cltv_expiry_delta": DELTA}
    return [{"hop_hints": [{"node_id": node_id, "chan_id": str(scid), **terms, **changes}]}]


class Between:
    """`world` is a `ChannelCluster`, and `channels` has the channel of each lnd."""

    def __init__(self, world, channels):
        self.world, self.channels, self.node_id = world, channels, world.listing()["node_id"]
        self.alice, self.bob = channels

    def allow(self, least=0, most=16_000_000, open_sats=500_000):
        """Have each owner write `channels.forward`, and wait until an HTLC reaches the other side."""
        cluster = self.world.cluster
        ranges = ", ".join(
            f'"{it["id"]}": {{min: {least}sat, max: {most}sat}}' for it in self.channels.values()
        )
        rule = f"  forward: {{channels: {{{ranges}}}, open: {open_sats}sat, fee: 1sat, fee_share: 0.1%}}\n"
        for name in cluster.nodes:
            lines = cluster.run(name, "policy", "show", "--wallet", WALLET).need()["text"].splitlines(True)
            text = "".join(line for line in lines if not line.startswith("  forward:"))
            file = cluster.root / f"{name}-forward.yaml"
            file.write_text(text.replace("\nchannels:\n", f"\nchannels:\n{rule}"))
            done = cluster.run(name, "policy", "set", str(file), "--wallet", WALLET, passphrase=True)
            assert done.code in (0, 5), done
        self.world.until("forwarding is on", lambda: self.probe()["failure_source_index"] == 2, 1.0)
        self.alice("POST", "/v2/router/mc/reset")
        self.rest()
        return self

    def scid(self, lnd):
        return own_alias(bytes.fromhex(self.channels[lnd]["id"]))

    def hint(self, payee, **changes):
        return hint(self.node_id, self.scid(payee), **changes)

    def invoice(self, payee, msat, **changes):
        made = payee("POST", "/v1/invoices", value_msat=msat, route_hints=self.hint(payee, **changes))
        return made["payment_request"]

    def forward(self, payer, payee, msat, **changes):
        """Pay through us, and return the payer's record of the payment."""
        return payer.send(self.invoice(payee, msat, **changes), fee_limit_sat=10_000, max_parts=1)

    def hold(self, sats, payment_hash):
        """Have `alice` pay an invoice that `bob` holds, and return it."""
        made = self.bob(
            "POST", "/v2/invoices/hodl", value=sats, hash=payment_hash, route_hints=self.hint(self.bob)
        )
        invoice = made["payment_request"]
        self.alice.catch_up()
        with closing(self.alice._sending(invoice, {"fee_limit_sat": 10_000})) as updates:
            next(update for update in updates if update["htlcs"])
        self.world.until("bob holds it", lambda: self.bob.lookup(invoice)["state"] == "ACCEPTED")
        return invoice

    def probe(self, msat=5_000_000, *, fee=None, blocks=80, delta=DELTA, scid=None, payee=None):
        """Send a random hash from `alice` towards `bob`, and return the failure as `alice` has decoded it."""
        self.alice.catch_up()
        expiry, fee = self.world.btcd("getblockcount") + blocks, fee_msat(msat) if fee is None else fee
        onward = {"amt_to_forward_msat": msat, "expiry": expiry}
        hops = [
            {
                "chan_id": self.theirs(self.alice)["chan_id"],
                "pub_key": self.node_id,
                "fee_msat": fee,
                **onward,
            },
            {"chan_id": str(scid or self.scid(self.bob)), "pub_key": payee or self.bob.key, **onward},
        ]
        route = {"total_time_lock": expiry + delta, "total_amt_msat": msat + fee, "hops": hops}
        return self.alice("POST", "/v2/router/route/send", payment_hash=os.urandom(32), route=route)[
            "failure"
        ]

    def theirs(self, lnd):
        """Return lnd's account of its channel with us."""
        return lnd.channel(self.channels[lnd]["funding_txid"])

    def rest(self):
        self.world.until(
            "no HTLC is open", lambda: not any(self.theirs(it)["pending_htlcs"] for it in self.channels)
        )

    def ours_msat(self):
        """Return our balances with `alice` and `bob`, by their account."""
        self.rest()
        return [int(lnd("GET", "/v1/balance/channels")["remote_balance"]["msat"]) for lnd in self.channels]


@contextmanager
def between_lnds(root, btcd, threshold=2, members=3, *, bits=11, **options):
    """Yield a `Between` under the ready policies. Forwarding is off until `allow`."""
    policy = without_cooldown((REPOSITORY / "configs" / "home.yaml").read_text())
    with ExitStack() as stack:
        lnds = [stack.enter_context(Lnd(root / name, btcd)) for name in ("alice", "bob")]
        world = stack.enter_context(
            channel_cluster(root / "cluster", btcd, threshold, members, policy=policy, **options)
        )
        world.run("deal", "--bits", str(bits), "--count", "2").need()
        for lnd in lnds * 3:  # each claim on chain needs a coin for its fee
            lnd.fund(2 * CHANNEL_SATS)
        yield Between(world, {lnd: world.accept_from(lnd, CHANNEL_SATS, CHANNEL_SATS // 2) for lnd in lnds})
