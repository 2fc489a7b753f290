"""CPU time to find the routes of a payment in a graph of the size of mainnet's, and to read an invoice.

The graphs are generated, with 15,000 nodes and 50,000 channels. On two Xeon cores at 2 GHz, a route takes a median of
7 ms with hubs and 3 ms without, and the slowest 178 ms. Of 120 payments that need many parts, 112 find routes.
"""

from __future__ import annotations

import random
import time
from collections.abc import Iterator
from statistics import median

from worlds.graphs import NOW_S, generated, key, node, payable

from bench.table import Table
from lightning.gossip.graph import Edge
from lightning.invoices import Hint, InvoiceTerms, read_payable, write_invoice
from lightning.routing.finding import FirstHop, NoRoute, Wish, find_routes

NODES, CHANNELS, PAYMENTS, BAR_MS, TIP = 15_000, 50_000, 30, 200, 800_000


def _row(what, graph, peers, payees, msat, max_fee_msat=10**9, blocks=2_016):
    rng, times, parts = random.Random(1), [], []
    for _ in range(PAYMENTS):
        hops = [FirstHop(bytes([number]) * 32, rng.choice(peers), 10**11) for number in range(3)]
        wish = Wish(payable(rng.choice(payees), msat), msat, max_fee_msat, TIP, TIP + blocks, node("us"))
        started = time.process_time()
        try:
            parts.append(len(find_routes(graph, wish, hops)))
        except NoRoute:
            parts.append(0)
        times.append(1000 * (time.process_time() - started))
    return what, sum(map(bool, parts)), max(parts), median(times), max(times)


def _rows(has_hubs):
    shape = "hubs" if has_hubs else "no hubs"
    graph, ids = generated(NODES, CHANNELS, has_hubs=has_hubs)
    yield _row(f"{shape}: 10,000 sat", graph, ids[:100], ids, 10**7)
    yield _row(f"{shape}: 20,000,000 sat, in parts", graph, ids[:100], ids, 2 * 10**10)
    yield _row(f"{shape}: an unknown payee", graph, ids[:100], [node("nobody")], 10**7)
    yield _row(f"{shape}: fee cap too low", graph, ids[:100], ids, 10**9, max_fee_msat=1)
    yield _row(f"{shape}: too few blocks", graph, ids[:100], ids, 10**7, blocks=50)
    graph, ours = generated(NODES // 2, CHANNELS // 2, has_hubs=has_hubs)
    _, theirs = generated(NODES // 2, CHANNELS // 2, 2, has_hubs=has_hubs, graph=graph)
    yield _row(f"{shape}: two separate halves", graph, ours[:100], theirs[:100], 10**8)
    graph.add_channel(0, ours[0], theirs[0])
    graph.set_edge(Edge(ours[0], theirs[0], 0, 0, 0, 40, 1, 10**7))
    yield _row(f"{shape}: one narrow edge between them", graph, ours[:100], theirs[:100], 10**8)


def _reading_ms():
    hints = ((Hint(node("peer"), 1, 1_000, 1, 80),),)
    terms = [InvoiceTerms(1_000 + n, b"h" * 32, b"s" * 32, NOW_S, 3_600, "order", hints) for n in range(500)]
    texts = [write_invoice(key("shop"), "regtest", one) for one in terms]
    read_payable(texts.pop(), "regtest")
    started = time.process_time()
    for text in texts:
        read_payable(text, "regtest")
    return 1000 * (time.process_time() - started) / len(texts)


def tables() -> Iterator[Table]:
    """Yield the table of routes."""
    rows = (*_rows(has_hubs=True), *_rows(has_hubs=False))
    yield Table(
        name="routes",
        title=f"CPU of finding routes among {NODES:,} nodes and {CHANNELS:,} channels (milliseconds)",
        columns=("payment", f"found of {PAYMENTS}", "most parts", "median", "slowest"),
        rows=rows,
        notes=(f"Bar: below {BAR_MS} ms.", f"Reading an invoice takes {_reading_ms():.2f} ms."),
    )
