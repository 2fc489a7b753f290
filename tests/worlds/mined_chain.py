"""A regtest chain in memory, with real headers and blocks, that serves as a chain backend."""

from functools import cache

from bench.blocks import Blocks, transaction
from chain.blocks import transactions
from chain.headed import double_sha256
from chain.source import Tip
from chain.spend_filters import spend_filter
from curve import tagged_hash
from taproot import OutPoint

GENESIS = Blocks(0).tip


def deposit(label, *outputs):
    """Return a stranger's transaction with these outputs, each a script and an amount."""
    return transaction([(tagged_hash("test/deposit", label.encode()), 0)], outputs)


def point(tx, vout=0):
    return OutPoint(tx.txid, vout)


@cache
def _parsed(raw):
    block_hash = double_sha256(raw[:80])
    parsed = transactions(raw, block_hash[::-1])
    return parsed, spend_filter(block_hash, (spent for tx in parsed for spent in tx.spends))


class MinedChain:
    """The part of `chain.source.Source` that a prover uses. Block 1 is dated a minute after `first_s`."""

    first = stored_from = 0

    def __init__(self, first_s):
        self.blocks = Blocks(first_s)

    @property
    def height(self):
        return len(self.blocks.raw)

    def mine(self, *included, empty=0):
        """Mine a block with these transactions, and then some empty ones."""
        self.blocks.mine(included)
        for _ in range(empty):
            self.blocks.mine()

    def fork(self, height):
        """Return a chain that shares the blocks up to `height`. Its later blocks are a second younger."""
        other = MinedChain(self.blocks.first_s + 1)
        other.blocks.raw, other.blocks.tip = self.blocks.raw[:height], self.hash_of(height)
        return other

    def hash_of(self, height):
        """Return a block's hash in internal byte order."""
        return double_sha256(self.header_at(height)) if height else GENESIS

    def transactions_at(self, height):
        return _parsed(self.blocks.raw[height - 1])[0]

    def filter_at(self, height):
        return _parsed(self.blocks.raw[height - 1])[1]

    def follow(self):
        return Tip(self.height, self.blocks.tip[::-1], 0)

    def header_at(self, height):
        return self.blocks.raw[height - 1][:80] if 0 < height <= self.height else b""

    def block_at(self, height):
        return self.hash_of(height)[::-1] if height <= self.height else b""

    def whole_blocks(self, first, last):
        return ((height, self.transactions_at(height)) for height in range(first, last + 1))

    def close(self):
        pass
