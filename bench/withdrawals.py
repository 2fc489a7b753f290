"""The wallet service with a Core-like peer, many coins, btcd, and waiting approvals. This needs Linux.

The Core-like peer is 80 ms away and serves a new transaction after 1.5 s, where Bitcoin Core takes five seconds on
average. On two Xeon cores, these rows gave:

- `core`: 245 withdrawals a minute, for 40 by that peer, in one turn on a very busy machine;
- `many`: 1,239 a minute, for 200 by btcd;
- `alone`: 169 ms for one at a time, with 106 ms of the service's CPU;
- `coins`: 244 ms of its CPU for one at a time, with 20,000 coins on 400 addresses.
"""

from __future__ import annotations

import os
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from statistics import median
from types import SimpleNamespace
from unittest import mock

from btclib.block.block_header import BlockHeader
from btclib.p2p import GetData, InventoryType
from worlds import btcd
from worlds.core_peer import TRICKLE_S, CorePeer
from worlds.paper_peer import a_chain, a_filter
from worlds.slow_link import SlowLink

from assent._client.datadir.records import wallets_of_client
from assent._client.payments.authority import Authority
from assent._client.payments.programs.queued import draft_next
from assent._client.payments.programs.request_share import RequestShare
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet, synced_wallet
from assent.cli.common.known_wallet import known_wallet
from assent.demo.local_cluster import CLIENT
from assent.events import ignore
from bench.blocks import Blocks, Transaction, transaction
from bench.living import THRESHOLD
from bench.service import COINS, Exchange, cpu_ms, exchange, served, start_with_wallet
from bench.speed import BenchCluster, Row
from bench.table import Table
from chain.headed import double_sha256
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.party import opened, unseal_seed
from cluster.protocol.keys.sealed import passphrase_bytes
from taproot import Network, WalletPath, script_to_address

ROUND_TRIP_S = 0.08
TURNS = 3
STRANGER = script_to_address(b"\x00\x14" + bytes(range(20)), Network.REGTEST)

_COINS_IN_A_BLOCK = 500


@contextmanager
def beside_peer(
    cluster: BenchCluster, coins: int, round_trip_s: float = 0.0, trickle_s: float = 0.0
) -> Iterator[tuple[Exchange, SlowLink]]:
    """Run a wallet service whose backend is a Core-like peer, and warm it up with one withdrawal."""
    start_with_wallet(cluster)
    wallet = known_wallet(DataDir(cluster.datadir(CLIENT), "regtest"), "").wallet.public
    with FundingPeer() as peer, SlowLink(peer.place[1], round_trip_s) as link:
        peer.trickle_s = trickle_s
        scripts = [wallet.script(WalletPath(0, index)) for index in range(COINS)]
        peer.give([scripts[number % COINS] for number in range(coins)])
        with served(cluster, link.where) as program:
            program.withdraw(batch=False)
            program.follow(1)
            yield program, link


def row(name: str, figure: float, most: float | None = None) -> Row:
    return name, figure, most, None if most is None else "met" if figure <= most else "MISSED"


def core(cluster: BenchCluster) -> Iterator[Row]:
    with beside_peer(cluster, COINS, ROUND_TRIP_S, TRICKLE_S) as (program, link):
        before = link.connections
        yield row("40 by a Core-like peer: a minute", program.measure(40).per_minute)
        yield row("40 by a Core-like peer: connections", link.connections - before, most=4)


def sustained(cluster: BenchCluster) -> Iterator[Row]:
    with beside_peer(cluster, COINS, ROUND_TRIP_S, TRICKLE_S) as (program, _):
        yield row("400 by a Core-like peer: a minute", program.measure(400).per_minute)


def coins(cluster: BenchCluster) -> Iterator[Row]:
    with beside_peer(cluster, 20_000) as (program, _):
        runs = [program.measure(5, callers=1) for _ in range(TURNS)]
    yield row("alone, 20,000 coins: service CPU, ms", median(run.cpu_ms["service"] for run in runs))


@contextmanager
def beside_btcd(cluster: BenchCluster, count: int) -> Iterator[Exchange]:
    with btcd.Btcd(cluster.root / "btcd", btcd.FAUCET) as node:
        node.mine(104)
        with exchange(cluster, node, count) as program:
            program.measure(5, callers=1)
            yield program


def is_working(thread_stat: int) -> bool:
    """Return True if a thread runs, or waits for a core or the disk."""
    with suppress(ProcessLookupError):
        return os.pread(thread_stat, 64, 0).rpartition(b") ")[2][:1] in (b"R", b"D")
    return False


def pauses_ms(program: Exchange) -> float:
    """Return for how long all threads of the service, the cluster and btcd sleep in a lone withdrawal, by sampling."""
    pids = [pid for name in ("service", "cluster", "btcd") for pid in program.pids[name]]
    with ExitStack() as stack, ThreadPoolExecutor(1) as pool:
        files = (file for pid in pids for file in Path(f"/proc/{pid}/task").glob("*/stat"))
        threads = [stack.enter_context(file.open("rb")).fileno() for file in files]
        run = pool.submit(program.measure, 10, callers=1)
        samples = []
        while not run.done():
            samples.append(not any(map(is_working, threads)))
            time.sleep(0.005)
    return 60_000 / run.result().per_minute * sum(samples) / len(samples)


def idle_cpu_ms(program: Exchange, seconds: float = 30.0) -> float:
    """Return the service's CPU time for a second in which nothing happens."""
    time.sleep(5)
    [pid] = program.pids["service"]
    before_ms = cpu_ms(pid)
    time.sleep(seconds)
    return (cpu_ms(pid) - before_ms) / seconds


def alone(cluster: BenchCluster) -> Iterator[Row]:
    with beside_btcd(cluster, COINS) as program:
        yield row("alone: pauses, ms", median(pauses_ms(program) for _ in range(TURNS)), most=100)
        runs = [program.measure(10, callers=1) for _ in range(TURNS)]
        yield row("alone: elapsed, ms", median(60_000 / run.per_minute for run in runs))
        yield row("alone: service CPU, ms", median(run.cpu_ms["service"] for run in runs))
        yield row("an idle second after them: service CPU, ms", idle_cpu_ms(program))


def many(cluster: BenchCluster) -> Iterator[Row]:
    with beside_btcd(cluster, 250 * TURNS) as program:
        runs = [program.measure(200) for _ in range(TURNS)]
    yield row("200 by btcd: a minute", median(run.per_minute for run in runs))
    yield row("200 by btcd: service CPU for each, ms", median(run.cpu_ms["service"] for run in runs))


def draft_all(cluster: BenchCluster) -> None:
    """Draft all queued payments, as commands would. The service itself asks for fewer at a time."""
    datadir = DataDir(cluster.datadir(CLIENT), "regtest")
    with opened(datadir, "client") as party, mock.patch.object(RequestShare, "check"):
        keys = party.keys(unseal_seed(datadir, passphrase_bytes(f"the passphrase of {CLIENT}")))
        client = ClientSession(ignore, party, keys, wallets_of_client(party))
        with synced_wallet(ignore, datadir, KnownWallet.of(client.book.wallets["bench"]), party) as wallet:
            queue = wallet.ledger.index.queue
            while tokens := queue.tokens_to_draft():
                if errors := draft_next(
                    wallet, Authority.of(client, wallet.ledger.wallet_id), queue.to_draft(tokens[0])
                ):
                    raise errors.popitem()[1]


def waiting(cluster: BenchCluster, count: int = 500) -> Iterator[Row]:
    asking = "  - {name: others, when: {pays_only: anyone}, then: ask}\n"
    cluster.profiles = {name: profile + asking for name, profile in cluster.profiles.items()}
    with beside_peer(cluster, 2 * count) as (program, _):
        for number in range(count):
            outputs = [{"address": STRANGER, "sats": 10_000 + number}]
            program.call("POST", "/payments", {"key": f"waiting{number}", "outputs": outputs})
        draft_all(cluster)
        for name in cluster.nodes:
            while len(pending := cluster.node(name).pending()) < count:
                time.sleep(5)
        cluster.run(CLIENT, "stop").need()
        cluster.run(CLIENT, "service", "run", "--background", passphrase=True).need()
        pid = process_at(DataDir(cluster.datadir(CLIENT), "regtest").control_socket)
        program.pids["service"] = [pid]
        time.sleep(60)
        yield row(f"{count} wait: service CPU of a restart and a minute, ms", cpu_ms(pid))
        yield row(f"{count} wait: service CPU of a second, ms", idle_cpu_ms(program))
        for name in cluster.nodes[:THRESHOLD]:
            cluster.approve(name, pending[-1].id)
        began = time.monotonic()
        program.follow(2)
        yield row(f"{count} wait: from an approval to its broadcast, ms", 1000 * (time.monotonic() - began))


ROWS = {
    "core": core,
    "sustained": sustained,
    "coins": coins,
    "alone": alone,
    "many": many,
    "waiting": waiting,
}


def tables(names: Sequence[str] = tuple(ROWS)) -> Iterator[Table]:
    """Yield one table with the chosen rows."""
    rows: list[Row] = []
    for name in names:
        if name in ("alone", "many") and not btcd.program().exists():
            rows.append((name, None, None, "skipped: needs `make peers`"))
            continue
        with tempfile.TemporaryDirectory() as folder, BenchCluster(Path(folder, "cluster")) as cluster:
            rows += ROWS[name](cluster)
    yield Table(
        name="withdrawals",
        title="Withdrawals over HTTP until their broadcast",
        columns=("withdrawals", "figure", "at most", "result"),
        rows=tuple(rows),
        has_failed=any(cells[-1] == "MISSED" for cells in rows),
    )


# The tests' peer that answers as Bitcoin Core does, over blocks that are cheap to make. It checks no signature.


class FundingPeer(CorePeer):
    """A Core-like peer that mines coins for a wallet."""

    def __init__(self) -> None:
        super().__init__(a_chain([]))
        self._chain = Blocks(int(time.time()) - 3_600)
        self._mine([])

    def give(self, scripts: Sequence[bytes]) -> None:
        """Pay each script a coin of a different amount, and mine until they are final."""
        outputs = [(script, 2_000_000 + 37 * number) for number, script in enumerate(scripts)]
        for first in range(0, len(outputs), _COINS_IN_A_BLOCK):
            self._mine([transaction([(self._chain.tip, 0)], outputs[first : first + _COINS_IN_A_BLOCK])])
        for _ in range(6):
            self._mine([])

    def _mine(self, txs: Sequence[Transaction]) -> None:
        self._chain.mine(txs)
        scripts = {script for tx in txs for script, _ in tx.outputs}
        self.filters.append(a_filter(self._chain.tip[::-1], list(scripts)))
        self.heads.append(double_sha256(double_sha256(self.filters[-1]) + self.heads[-1][::-1])[::-1])
        self.blocks.append(SimpleNamespace(header=BlockHeader.parse(self._chain.raw[-1][:80])))

    def _manner(self, state: dict[str, bool], command: str, payload: bytes) -> list[tuple[str, bytes]]:
        items = GetData.parse(payload).items if command == "getdata" else ()
        if items and items[0].type_code == InventoryType.MSG_WITNESS_BLOCK:
            return [("block", self._chain.raw[self._at(item.hash) - 1]) for item in items]
        return super()._manner(state, command, payload)
