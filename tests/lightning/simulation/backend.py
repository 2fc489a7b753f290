"""What a node's chain threads do, on the simulated chain."""

from msgspec.structs import replace

from cluster.features.channels.process.watch import _note_refusals, _offer_all
from cluster.signer.judge.chain_report import ChainReport, WalletOnChain
from lightning.bolt3.tx import Tx
from lightning.sightings import Sight, Trace, WalletCoin, advance
from policy.judging.facts import CoinFacts
from taproot import OutPoint


def _stripped(mined):
    return replace(mined, witnesses=[()] * len(mined.spends))


class Backend:
    """One member's connection to the chain. `paths` has the branch and index of the wallet's scripts.

    `overhear` gets each transaction just before the mempool does. If it `is_blind`, its server strips witnesses.
    """

    def __init__(self, chain, paths, overhear=lambda tx: None):
        self._chain, self._paths, self._overhear = chain, paths, overhear
        self.refused, self._key, self._sight, self.is_blind = {}, None, None, False

    def show(self, claiming, now):
        """Give a member its view, which is the same object until it changes. Return True after new blocks."""
        chain = self._chain
        is_new = self._key is None or self._key[0] != chain.version
        for _ in range(2):  # the script of the second level follows from the first look
            work, refused = claiming.chain_work(), dict(self.refused)
            key = (
                chain.version,
                chain.feerate,
                work.watches,
                dict(work.second_scripts),
                refused,
                self.is_blind,
            )
            if key != self._key:
                traces = {watch.channel: self._trace(watch, work.second_scripts) for watch in work.watches}
                seen = chain.tip, chain.feerate, traces, self._coins(), {}, refused
                self._key, self._sight = key, Sight(*seen, checks_witnesses=not self.is_blind)
            claiming.see(self._sight, now)
        return is_new

    def broadcast(self, claiming):
        """Offer all that a member holds, and return the kind of each claim by txid."""
        work, traces = claiming.chain_work(), self._sight.traces
        claims = {each.tx.txid(): each for items in work.held.values() for each in items if each.kind}
        remote = {txid for txid, each in claims.items() if each.is_remote_anchor}
        wanted = [work.to_broadcast(key, traces.get(key), None) for key in work.held]
        for txs in wanted:
            _note_refusals(self.refused, txs, _offer_all(self, txs), remote, self._chain.tip)
        if not any(wanted):
            self.refused.clear()
        return {txid: "remote-" * (txid in remote) + each.kind for txid, each in claims.items()}

    def offer(self, raw):
        self._overhear(tx := Tx.parse(raw))
        self._chain.mempool.accept(tx)

    def offer_package(self, parent, child):
        self._chain.mempool.accept_package(Tx.parse(parent), Tx.parse(child))

    def report(self, wallet_id, now):
        """Return the wallet's coins, as a node's judge takes them."""
        chain, coins = self._chain, {OutPoint(*coin.outpoint): coin for coin in self._coins()}
        wallet = WalletOnChain(
            sum(coin.sats for coin in coins.values()),
            {point: CoinFacts(chain.unspent[coin.outpoint].height, 0) for point, coin in coins.items()},
            outputs={
                point: (chain.outputs[coin.outpoint].script, coin.sats) for point, coin in coins.items()
            },
            spent=frozenset(OutPoint(*at) for each in chain.confirmed for at in each.mined.spends),
        )
        return ChainReport("test", chain.tip, bytes(32), now.wall_ms, {wallet_id: wallet})

    def _trace(self, watch, second_scripts):
        trace = Trace(watch)
        for height, _, mined in self._chain.confirmed:
            trace = advance(trace, height, _stripped(mined) if self.is_blind else mined)
            if mined.txid in second_scripts and (watch.terms.txid, watch.terms.vout) in mined.spends:
                trace = replace(trace, second_script=second_scripts[mined.txid])
        return trace

    def _coins(self):
        return [
            WalletCoin(*at, coin.output.sats, *self._paths[coin.output.script])
            for at, coin in self._chain.unspent.items()
            if coin.output.script in self._paths
        ]
