"""Real members that lend for loop outs. The test is their client, their host and the provider."""

from msgspec.structs import replace
from worlds.channel_members import TIP
from worlds.controlled import call
from worlds.nested import fresh
from worlds.paying_members import Payers, node_key, policy

from cluster.admin.control.requests import GetStatus
from cluster.features.channels.protocol.members.loop_returns import ShowReturn
from cluster.signer.judge.chain_report import WalletOnChain
from lightning.bolt3.tx import Input, Output, Tx
from policy.judging.facts import CoinFacts
from policy.profile.wording import utc_date
from taproot import OutPoint, WalletPath
from taproot.lightning.reverse_swaps import reverse_lockup
from taproot.spend import LoopTerms

OPEN, COST = 90_000, 705
"""The policy's `open`, and a loop out's usual cost: 500 sat for the provider, 200 for mining and 5 for routing."""

ASKS = policy("{name: all, when: {pays_only: anyone}, then: ask}", "[{window: 24h, sum: 2_000sat}]")


_WATCHED = ((0, 1), (1, 1), (1, 1_000))


def lending(text=ASKS, fees=30_000, provider=None, forgiven_ms=0):
    forgiven = f", forgiven: {utc_date(forgiven_ms)}" * bool(forgiven_ms)
    section = (
        f"loop_out: {{providers: [node:{(provider or node_key().node_id).hex()}], open: {OPEN}sat, "
        f"fee: 1_000sat, fee_share: 1%, fees: {{window: 30d, sum: {fees}sat}}{forgiven}}}"
    )
    return text.replace("channels: {", f"channels: {{{section}, ")


def terms_of(owed=OPEN, tip=TIP):
    return LoopTerms(node_key(21).node_id, node_key(22).node_id, tip + 100, owed + 200, 200)


def transactions(wallet, terms, payment_hash, raised=0, **locked):
    """Return a lockup, with these changes to its output, and its claim."""
    output = replace(Output(terms.sats, reverse_lockup(terms, payment_hash).script), **locked)
    lockup = Tx((Input(fresh(), 0, 0),), (Output(1_000, b"\x51\x20" + fresh()), output))
    coin = Output(output.sats - terms.claim_fee_sats - raised, wallet.public.script(WalletPath(1, 1)))
    return lockup, Tx((Input(lockup.txid(), 1, 1),), (coin,))


def debts_at(nodes, name):
    return call(nodes, name, GetStatus()).channels[0].loop_outs


class Lenders(Payers):
    def __init__(self, t=2, n=3, text=""):
        super().__init__(t, n, text or lending())
        self.terms = {}

    def loop(self, owed=OPEN, cost=COST, invoice="", **changes):
        terms = replace(terms_of(owed), **changes)
        order = self.order(owed + cost - 5, invoice=invoice, loop=terms)
        self.terms[order.payment] = terms
        return order

    def paid(self, *amounts, **changes):
        order = self.loop(*amounts, **changes)
        assert self.tags(order) == {None}
        self.succeed(order, fee_msat=5_000)
        return order

    def claimed(self, order, **changes):
        return transactions(self.wallet, self.terms[order.payment], order.payment.payment_hash, **changes)

    def mined(self, order, lockup, claim, depth=6):
        """Show the members the claim's coin, if it pays the wallet, and return the proof."""
        is_ours = claim.outputs[0].script in {self.wallet.public.script(WalletPath(*it)) for it in _WATCHED}
        coins = (
            {OutPoint(claim.txid(), 0): CoinFacts(TIP + 1 - depth if depth else None, 0)} if is_ours else {}
        )
        for member in self.members:
            self.nodes.see_chain(member.name, {self.wallet_id: WalletOnChain(coins=coins)})
        return ShowReturn(order.payment.payment_hash, lockup.to_bytes(), claim.to_bytes())

    def show(self, proof):
        return [member.ask(proof).verdict for member in self.members]

    def debts(self, index=0):
        return debts_at(self.nodes, self.members[index].name)

    def forgive(self, member):
        self.compact(60_000)
        self.adopt(member, lending(forgiven_ms=self.nodes.now.wall_ms))

    def compact(self, after_ms=0):
        self.nodes.advance(after_ms)
        for member in self.members:
            self.nodes.snapshot(member.name)
            self.restart(member)
