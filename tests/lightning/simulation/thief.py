"""The adversary on the chain. It is a miner, so its transactions pay no fee and win every race that they may enter."""

from collections import defaultdict
from contextlib import suppress
from functools import partial
from hashlib import sha256
from struct import pack

from chain.source import NotTaken
from curve import tagged_hash, tweaked_secret
from lightning.bolt3.tx import REPLACEABLE, SINGLE_ANYONECANPAY, Input, Output, Tx
from lightning.log import sessions
from taproot.framing import sized
from taproot.leaves import leaf_hash
from tests.lightning.simulation import peer

COIN_SCRIPT = b"\x51"
"""The script of a coin of the adversary, with which it moves the HTLCs of a batch away from index 0."""

NEVER = 10**9
LIVE, REVOKED = "the peer's commitment", "the peer's revoked commitment"
OURS, ANNEX = "our commitment, by the adversary", b"\x50" + bytes(31)


class Thief:
    """It publishes a close at `close_at`, or with `front_runs` as soon as the mempool has ours.

    If it also `pins`, its close reaches the mempool just before ours, which is then refused.
    It prefers the kind of close in `wish`, and among those its `favourite`.
    `style` says when it takes what a preimage gives it: "early", in a "race" with the members' claim, or "never".
    In any style it takes that at `takes_at`. If it `hides_preimages`, it takes all in one transaction with annexes.
    """

    def __init__(self, run, link, *, pins):
        self.run, self.chain, self.loot, random = run, run.chain, run.loot, run.random
        self.close_at, self.front_runs, self.wish = NEVER, random.random() < 0.3, None
        self.style = random.choice(("early", "race", "race", "never"))
        self.link, self._pins, self._pinned = link, pins, None
        self.takes_at, self.hides_preimages = NEVER, False
        self.favourite, self.kinds = None, {}
        """What each spend of the funding coin is, by txid."""

    @property
    def closing(self):
        return self.chain.spender(self.link.funding)

    def next_height(self):
        """Return the next block in which it can do something that does not wait for the members."""
        heights = [height for height, _ in self._options()] if self.closing else [self.close_at]
        return max(self.chain.tip + 1, min(heights, default=NEVER))

    def transactions(self, height):
        """Return its transactions for the block at `height`."""
        if self.closing:
            return [make() for first, make in self._options() if first <= height]
        is_raced = self.front_runs and self._is_claimed(self.link.funding)
        if height < self.close_at and not is_raced:
            return []
        pinned, self._pinned = self._pinned, None
        return [pinned or self._close()]

    def pin(self):
        """Act on a member's spend of the funding coin that is about to reach the mempool."""
        if self.front_runs and self._pins and not self.closing and not self._is_claimed(self.link.funding):
            self._pinned = self._close()
            self.chain.mempool.pinned.add(self._pinned.txid())
            with suppress(NotTaken):
                self.chain.mempool.accept(self._pinned)

    def _close(self):
        """Choose a spend of the funding coin. Whatever it should never have got comes first."""
        loot, random, kinds = self.loot, self.run.random, defaultdict(list)
        for tx, is_revoked in loot.exits(self.link):
            kinds["our revoked commitment" if is_revoked else OURS].append(tx)
        oldest_live = self.link.channel.theirs[0].number
        for theirs in self.link.theirs:
            is_revoked = theirs.built.number < oldest_live
            kinds[REVOKED if is_revoked else LIVE].append(theirs.tx)
            scripts = enumerate(output.script for output in theirs.tx.outputs)
            own = theirs.built.trees.to_local.script
            self.run.outside.stakes.update((theirs.tx.txid(), vout) for vout, it in scripts if it == own)
        if self.link.closes:
            kinds["mutual close"] = self.link.closes
        best = [kind for kind in ("our revoked commitment", self.wish, "mutual close") if kind in kinds]
        kind = best[0] if best else random.choice(sorted(kinds) + [LIVE] * (LIVE in kinds))
        tx = random.choice(kinds[kind][-4:] if random.random() < 0.7 else kinds[kind])
        tx = self.favourite if self.favourite in kinds[kind] else tx
        self.kinds[tx.txid()] = kind
        if kind == REVOKED:
            self.run.outside.revoked.add(tx.txid())
        return tx

    def _is_claimed(self, outpoint):
        return any(spend.outpoint == outpoint for tx in self.chain.mempool.values() for spend in tx.inputs)

    def _options(self):
        """Yield the first height and the maker of each transaction that takes unspent outputs of the close."""
        txid = self.closing.mined.txid
        for theirs in self.link.theirs:
            if theirs.tx.txid() == txid:
                yield from self._of_theirs(theirs)
                return
        for channel, ours in reversed(self.link.ours):
            built = sessions.our_commitment(channel, ours)
            if built.tx.txid() == txid:
                secret = self.loot.secret(channel, ours)
                yield from self._of_revoked(built, secret) if secret else self._of_ours(built)
                return

    def _coins(self, tree):
        return [
            (outpoint, coin)
            for outpoint, coin in self.chain.unspent.items()
            if coin.output.script == tree.script
        ]

    def _htlcs(self, built):
        """Yield each HTLC output that it wants and can take, with the first height for that."""
        for out in built.htlcs:
            outpoint, htlc = out.second.inputs[0].outpoint, out.htlc
            if (coin := self.chain.unspent.get(outpoint)) is None:
                continue
            if not htlc.is_ours:
                yield out, max(coin.height, htlc.expiry) + 1
            elif not self.run.can_buy(htlc.payment_hash):
                continue
            elif self.style == "early" or (self.style == "race" and self._is_claimed(outpoint)):
                yield out, coin.height + 1
            elif self.takes_at < NEVER:
                yield out, max(coin.height + 1, self.takes_at)

    def _of_revoked(self, built, secret):
        key, trees = self.link.peer.revocation_key(secret), built.trees
        for outpoint, coin in self._coins(trees.to_local):
            yield 0, partial(_sweep, outpoint, coin, trees.to_local, key, leaf=1)
        for tree in (trees.second_level, *(out.tree for out in built.htlcs)):
            for outpoint, coin in self._coins(tree):
                yield 0, partial(_sweep, outpoint, coin, tree, key)

    def _of_ours(self, built):
        batches = defaultdict(list)
        for out, height in self._htlcs(built):
            if out.htlc.is_ours and self.hides_preimages:
                batches[height].append(out)
            else:
                yield height, partial(self._take_htlc, built, out)
        for height, outs in batches.items():
            yield height, partial(self._take_with_annexes, built, outs)

    def _take_with_annexes(self, built, outs):
        spent, key = tuple(out.second.spent[0] for out in outs), self.link.peer.htlc_key(built.point)
        paid = Output(sum(output.sats for output in spent), peer.SCRIPT)
        tx, witnesses = Tx(tuple(out.second.inputs[0] for out in outs), (paid,), 0, spent), []
        for index, out in enumerate(outs):
            leaf, preimage = out.tree.leaves[1], self.run.buy(out.htlc.payment_hash)
            signature = peer.sign(key, _digest_with_annex(tx, index, leaf))
            witnesses.append((signature, preimage, *out.tree.proof(leaf), ANNEX))
        tx = tx.witnessed(*witnesses)
        assert self.chain.is_valid(tx)
        self.run.note("claims with an annex" + ", batched" * (len(outs) > 1))
        return tx

    def _take_htlc(self, built, out):
        outpoint, htlc = out.second.inputs[0].outpoint, out.htlc
        terms = {"items": (self.run.buy(htlc.payment_hash),)} if htlc.is_ours else {"locktime": htlc.expiry}
        key = self.link.peer.htlc_key(built.point)
        return _sweep(outpoint, self.chain.unspent[outpoint], out.tree, key, leaf=1, sequence=1, **terms)

    def _of_theirs(self, theirs):
        built, delay = theirs.built, self.run.start.delay
        key, batches = self.link.peer.delayed_key(built.point), defaultdict(list)
        for tree in (built.trees.to_local, built.trees.second_level):
            for outpoint, coin in self._coins(tree):
                yield coin.height + delay, partial(_sweep, outpoint, coin, tree, key, leaf=0, sequence=delay)
        for out, height in self._htlcs(built):
            batches[height, out.second.locktime].append(out)
        for position, ((height, _), outs) in enumerate(batches.items()):
            yield height, partial(self._second_level, theirs, outs, is_shifted=not position)

    def _second_level(self, theirs, outs, *, is_shifted):
        built, coins = theirs.built, self.chain.unspent.items()
        own = [
            (Input(*at, REPLACEABLE), c.output)
            for at, c in coins
            if is_shifted and c.output.script == COIN_SCRIPT
        ]
        tx = Tx(
            (*(spend for spend, _ in own), *(out.second.inputs[0] for out in outs)),
            (*(output for _, output in own), *(out.second.outputs[0] for out in outs)),
            outs[0].second.locktime,
            (*(output for _, output in own), *(out.second.spent[0] for out in outs)),
        )
        witnesses, key = [()] * len(own), self.link.peer.htlc_key(built.point)
        for index, out in enumerate(outs, len(own)):
            leaf, ours = out.tree.leaves[0], theirs.htlc_signatures[built.htlcs.index(out)]
            preimage = (self.run.buy(out.htlc.payment_hash),) if out.htlc.is_ours else ()
            signatures = ours + bytes([SINGLE_ANYONECANPAY]), peer.sign(key, tx.digest(index, leaf))
            witnesses.append((*signatures, *preimage, *out.tree.proof(leaf)))
        self.run.note("second levels of the peer" + ", batched" * (len(outs) > 1))
        return tx.witnessed(*witnesses)


def _digest_with_annex(tx, index, leaf):
    """Return what BIP 341 signs for a script path with `ANNEX`."""
    head = pack("<HII", 0, tx.version, tx.locktime) + tx._hashes_of_all() + pack("<BI", 3, index)
    return tagged_hash("TapSighash", head, sha256(sized(ANNEX)).digest(), leaf_hash(leaf), pack("<Bi", 0, -1))


def _sweep(outpoint, coin, tree, key, *, leaf=None, sequence=REPLACEABLE, locktime=0, items=()):
    """Return a spend of one output to the peer, by a leaf or else by the key."""
    output = coin.output
    tx = Tx((Input(*outpoint, sequence),), (Output(output.sats, peer.SCRIPT),), locktime, (output,))
    if leaf is None:
        return tx.witnessed((peer.sign(tweaked_secret(key, [tree.tweak]), tx.digest()),))
    script = tree.leaves[leaf]
    return tx.witnessed((peer.sign(key, tx.digest(0, script)), *items, *tree.proof(script)))
