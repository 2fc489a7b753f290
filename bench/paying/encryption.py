"""The CPU time of a wallet's sync from btcd with BIP 324, against the same sync in the clear.

The CPU counts from the connection on. The ratio is the median of 41 pairs, and must be at most 1.15. On Python 3.14
it is 0.98 to 1.03 with new blocks. A sync without one misses the limit with 1.21, because encryption costs about 1.3
ms for each connection.
"""

from __future__ import annotations

import random
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, nullcontext
from functools import partial
from pathlib import Path
from unittest import mock

from coincurve import PublicKey
from worlds import btcd

from bench.blocks import ANYONE, Blocks, transaction
from bench.speed import Row, compare
from bench.table import Table
from chain.encrypted import EncryptedTransport
from chain.nodes import Nodes
from chain.transport import ClearTransport
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow
from taproot import Network, PublicWallet, WalletPath

BAR = 1.15
TURNS = 41

_WALLET = PublicWallet.of_key(Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32))
_OWN = _WALLET.script(WalletPath(0, 0))
_MATURITY = 100
_THROTTLE_S = 0.6
"""btcd takes two encrypted handshakes a second."""


def _small_blocks(blocks: Blocks) -> None:
    rewards = [blocks.mine() for _ in range(_MATURITY)]
    for number in range(900):
        blocks.mine([] if number % 100 else [transaction([rewards.pop(0)], [(_OWN, 0)])])


def _large_blocks(blocks: Blocks, *, pay_us: bool) -> None:
    draw = random.Random(1)
    rewards = [blocks.mine() for _ in range(_MATURITY + 20)]
    for reward in rewards[:20]:
        outputs = [(b"\x51\x20" + draw.randbytes(32), 0) for _ in range(8_700)]
        blocks.mine([transaction([reward], [*outputs, (_OWN if pay_us else ANYONE, 0)], bytes(1_200_000))])


def _sync_ms(node: btcd.Btcd, kept: Path | None, *, is_encrypted: bool) -> float:
    """Return the CPU time of connecting and scanning, into the folder `kept` or a new one."""
    time.sleep(_THROTTLE_S)
    in_clear = mock.patch.object(EncryptedTransport, "fresh", ClearTransport)
    with tempfile.TemporaryDirectory() as new, nullcontext() if is_encrypted else in_clear:
        folder = kept or Path(new)
        began_s = time.process_time()
        with (
            closing(WalletDb(folder / "coins.sqlite3", _WALLET)) as book,
            closing(Nodes(folder / "headers", Network.REGTEST, [("127.0.0.1", node.port)])) as nodes,
        ):
            follow(book, nodes, (0, 0), 0, lambda *_: None)
            if nodes._peers.connections[0].is_encrypted != is_encrypted:
                raise RuntimeError("the sync has used the other transport")
        return (time.process_time() - began_s) * 1000


def _row(name: str, mine: Callable[[Blocks], None], *, is_synced: bool = False) -> Row:
    blocks = Blocks(int(time.time()) - 70_000)  # btcd serves nothing while its tip is a day old
    mine(blocks)
    blocks.mine()
    with tempfile.TemporaryDirectory() as folder, btcd.Btcd(Path(folder), more=[blocks.checkpoint]) as node:
        if any(node("submitblock", raw.hex()) for raw in blocks.raw):
            raise RuntimeError("btcd has refused a block")
        sync = partial(_sync_ms, node, Path(folder) if is_synced else None)
        sides = [partial(sync, is_encrypted=False), partial(sync, is_encrypted=True)]
        return compare(name, BAR, sides, turns=TURNS)


def tables() -> Iterator[Table]:
    """Yield the table of ratios. It fails if one is above the bar."""
    title = "CPU time of a sync from btcd"
    if not btcd.program().exists():
        yield Table("encryption", title, ("result",), (("skipped: needs `make peers`",),), has_failed=True)
        return
    rows = (
        _row("1,000 small blocks", _small_blocks),
        _row("20 large filters", partial(_large_blocks, pay_us=False)),
        _row("20 large filters and their blocks", partial(_large_blocks, pay_us=True)),
        _row("no new block", Blocks.mine, is_synced=True),
    )
    columns = "sync", "clear, ms", "encrypted, ms", "ratio", "bar", "result"
    yield Table("encryption", title, columns, rows, has_failed=any(row[-1] != "met" for row in rows))
