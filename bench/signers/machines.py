"""CPU time of one signature in each state machine: a 2-of-3 cluster in memory, without sockets, disk or policy.

Time beyond the crypto goes into parsing the PSBT with two libraries, messages and validation. This uses the
tests' `World`, so `tests` must be on the path, as in `make bench`.

Without a cache of signatures, all five parties together take a mean 12.3 ms for one input, and 188 ms for 100.
Signing is 1.1 and 110 ms of that.
"""

from __future__ import annotations

import time
from collections.abc import Iterator

from worlds.wire import Envelope
from worlds.world import World

from bench.cryptography.crypto import Rivals, deal
from bench.measure import interleaved
from bench.table import Cell, Table
from cluster.protocol.messages.codec import clear_signature_cache
from cluster.protocol.wallets.wallet import Wallet
from curve import tweaked_key
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

TURNS = {1: 40, 100: 3}


class TimedWorld(World):
    """A test world that charges the CPU time of each delivery (ms) to the message's recipient."""

    def __init__(self) -> None:
        self.spent_ms: dict[str, float] = {}
        super().__init__(2, 3)

    def deliver(self, envelope: Envelope) -> None:
        """Deliver a message and charge its recipient, clearing first the caches that other parties filled."""
        clear_signature_cache()
        tweaked_key.cache_clear()
        started = time.thread_time()
        super().deliver(envelope)
        self.charge(envelope.addressee, started)

    def charge(self, name: str, started: float) -> None:
        """Add the CPU time since `started` to the total of party `name`."""
        self.spent_ms[name] = self.spent_ms.get(name, 0) + (time.thread_time() - started) * 1000


def spend(wallet: Wallet, *, inputs: int, number: int) -> bytes:
    """Return a PSBT with `inputs` inputs, one payment and change, distinct for each `number`."""
    coins = [
        Coin(OutPoint(number.to_bytes(4) + i.to_bytes(4) + bytes(24), 0), 100_000, WalletPath(0, i % 20))
        for i in range(inputs)
    ]
    payment = Payment(wallet.public.script(WalletPath(0, 5)), 50_000)
    return build_psbt(
        wallet.public, coins=coins, payments=[payment], fee_sats=500 * (inputs + 2), change=WalletPath(1, 0)
    )


def sign(world: TimedWorld, wallet: Wallet, psbt: bytes) -> None:
    """Run one request from the client's submission until every party has finished."""
    started = time.thread_time()
    view = world.request(wallet, psbt)
    world.charge("client", started)
    if not world.run(lambda: view.final is not None):
        raise RuntimeError(f"the cluster in memory did not sign: {view.state} {view.codes}")
    world.run(ms=100)


def crypto_ms() -> tuple[float, float]:
    """Return the crypto milliseconds for one input: the signer's (with self-check) and the coordinator's."""
    rivals = Rivals(deal(2, 3))
    taken = interleaved(
        {
            "nonce": rivals.our_nonce,
            "sign": lambda: rivals.our_sign(self_check=True),
            "close": rivals.our_coordinator,
        },
        turns=200,
    )
    return (taken["nonce"] + taken["sign"]) / 1000, taken["close"] / 1000


def tables() -> Iterator[Table]:
    """Yield the table, with one row per party and input count."""
    world = TimedWorld()
    wallet = world.make_wallet()
    sign(world, wallet, spend(wallet, inputs=1, number=0))
    signer, coordinator = crypto_ms()
    rows: list[tuple[Cell, ...]] = []
    number = 1
    for inputs, turns in TURNS.items():
        psbts = [spend(wallet, inputs=inputs, number=number + i) for i in range(turns)]
        number += turns
        world.spent_ms.clear()
        for psbt in psbts:
            sign(world, wallet, psbt)
        spent = {name: total / turns for name, total in world.spent_ms.items()}
        busiest = max(ms for name, ms in spent.items() if name.startswith("node"))
        rows.append((f"{inputs}", "client", spent["client"], None))
        rows.append((f"{inputs}", "coordinator", spent["coord"], coordinator * inputs))
        rows.append((f"{inputs}", "node that signs", busiest, signer * inputs))
        rows.append((f"{inputs}", "all five", sum(spent.values()), (2 * signer + coordinator) * inputs))
    yield Table(
        name="machines",
        title="CPU of one 2-of-3 signature in the pure machines (mean, milliseconds)",
        columns=("inputs", "machine", "all", "crypto in it"),
        rows=tuple(rows),
        notes=(
            "In memory: no sockets, disk or policy. A node's share includes checking the final transaction.",
        ),
    )
