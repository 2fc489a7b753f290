"""CPU time of drafting a payment from 10,000 coins, by a command and by the wallet service.

A command loads all coins, and takes 127 to 264 ms. The service drafts ten payments in a round, and loads all coins
only if a payment needs several. It takes at most 5.5 ms for one input, and up to 98 ms for several.
"""

from __future__ import annotations

import io
import random
import tempfile
import time
from collections.abc import Iterator
from contextlib import redirect_stderr, redirect_stdout
from itertools import count
from pathlib import Path
from statistics import median

import pytest
from worlds.paper_money import a_home
from worlds.paper_queue import QueuePocket, submission

from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.payments.programs.queued import draft_next
from bench.table import Table
from taproot import WalletPath

COINS, ADDRESSES, ROUND = 10_000, 500, 10
TURNS = 5

SHAPES = {
    # The amount of the nth coin, that of a payment, and the number of labels.
    "spread": (lambda draw, n: int(10 ** draw.uniform(3, 8)), 1_400_000, 0),
    "saver": (lambda draw, n: 50_000_000 if n < 100 else draw.randint(150_000, 165_000), 1_400_000, 2),
    "shop": (lambda draw, n: draw.randint(20_000, 200_000), 900_000, ADDRESSES),
    "tips": (lambda draw, n: 21_000, 500_000, 0),
}


def drafts_ms(shape: str, folder: Path, patch: pytest.MonkeyPatch) -> Iterator[float]:
    """Yield the CPU time of one draft, for each turn of a command and then for each of the service."""
    amount_of, paid_sats, labels = SHAPES[shape]
    draw, numbers = random.Random(1), count(1)
    with redirect_stdout(io.StringIO()), redirect_stderr(io.StringIO()):
        pocket = QueuePocket(a_home(folder), patch, None)
    scripts = [pocket.own(index) for index in range(ADDRESSES)]
    outputs = [(scripts[n % ADDRESSES], amount_of(draw, n)) for n in range(COINS)]
    pocket.node.confirm(*(pocket.node.tx([], outputs[n : n + 10]) for n in range(0, COINS, 10)))
    with pocket.program() as (wallet, _):
        wallet.sync()
        with wallet.ledger.locked():
            for index in range(ADDRESSES if labels else 0):
                wallet.labels.put(
                    "addr", wallet.book.wallet.address(WalletPath(0, index)), f"{index % labels}"
                )
    for way in ["command"] * TURNS + ["service"] * TURNS:
        size = ROUND if way == "service" else 1
        given = [submission(next(numbers), sats=paid_sats + draw.randrange(50_000)) for _ in range(size)]
        if way == "service":
            assert set(pocket.codes(*given)) == {"new"}
        with pocket.program() as (wallet, authority):
            wallet.sync()
            ids = [wallet.ledger.index.with_key(each.order.key) for each in given]
            started = time.process_time()
            if way == "service":
                assert not draft_next(wallet, authority, ids)
            else:
                assert PaymentPlanner(wallet, given[0].order)().attempt
            taken_ms = 1000 * (time.process_time() - started)
            assert way != "service" or all(wallet.ledger.index.load(each).attempts for each in ids)
        yield taken_ms / size


def tables() -> Iterator[Table]:
    """Yield one row for each shape of wallet."""
    rows = []
    for shape in SHAPES:
        with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
            patch.setattr("assent._client.payments.programs.queued._MOST_S", 3_600)
            taken_ms = list(drafts_ms(shape, Path(folder), patch))
        rows.append((shape, median(taken_ms[:TURNS]), median(taken_ms[TURNS:])))
    yield Table(
        name="selection",
        title="CPU of one draft from 10,000 coins (medians, milliseconds)",
        columns=("wallet", "command", "service"),
        rows=tuple(rows),
        notes=("The service drafts ten queued payments in a round.",),
    )
