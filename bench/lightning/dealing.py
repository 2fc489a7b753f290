"""Dealing a book, and the other work that grows with it: `python -m bench.lightning.dealing [BITS...]`. Linux only.

In one run, 16 bits took 27 s (51 s of CPU) and 81 MB in all processes, and 20 bits 475 s (801 s) and 83 MB. For 24
bits, that gives an estimated 3.6 hours of CPU to deal, 2 to 3 for a change of members, and 5 to 8 for a recovery's
search.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

from msgspec.structs import replace
from nacl.signing import SigningKey

from assent._client.channels.dealing.files import finish, opened_book, unfinished_book
from assent._client.channels.dealing.streaming import cores, deal_into
from bench.table import Table, render
from curve import SecretScalar

ROOT = Path(__file__).resolve().parents[2]
HANDED_OVER, SEARCHED_BOOKS = 8_192, 2


def tables(sizes: Sequence[int] = (16,)) -> Iterator[Table]:
    """Deal a book of each size in a new process, and estimate the largest from the last."""
    code = "import sys, bench.lightning.dealing; bench.lightning.dealing.deal_one(int(sys.argv[1]))"
    rows = [
        json.loads(subprocess.check_output([sys.executable, "-c", code, str(bits)], cwd=ROOT))
        for bits in sizes
    ]
    columns = "bits", "file MB", "wall s", "CPU s", "peak MB, all processes", "CPU s to verify"
    yield Table("dealing", f"Dealing a book on {cores()} cores", columns, tuple(map(tuple, rows)))
    bits, _, _, cpu_s, _, verify_s = rows[-1]
    costs = {
        "dealing": cpu_s / 2**bits,
        "verifying": verify_s / 2**bits,
        "hand-over": (_handover_s(HANDED_OVER) - _handover_s(1)) / HANDED_OVER,
        "recovery's search": _search_s(),
    }
    yield Table(
        "book_work",
        "CPU for each commitment of a book",
        ("work", "ms", "hours for 24 bits, estimated"),
        tuple((name, 1_000 * cost_s, cost_s * 2**24 / 3_600) for name, cost_s in costs.items()),
        (
            "The last two are the host and all members of a 3-of-4 in one process, without disks or a network.",
            "Each commitment has one HTLC. A search also takes one round trip for every 8 commitments.",
        ),
    )


def deal_one(bits: int) -> None:
    """Print one row as JSON."""
    key, signer = SecretScalar.from_bytes(os.urandom(32)).point().to_bytes(), SigningKey.generate()
    dealer: Any = SimpleNamespace(
        public=bytes(signer.verify_key), sign=lambda text: signer.sign(text).signature
    )
    peaks_kb: dict[str, int] = {}

    def note_memory(done: int, total: int) -> None:
        if done % max(1, total // 32) == 0:
            for path in Path("/proc").glob("[0-9]*/status"):
                with suppress(OSError):
                    if peak := re.search(
                        rf"\nP?Pid:\t{os.getpid()}\n.*VmHWM:\s+(\d+)", path.read_text(), re.DOTALL
                    ):
                        peaks_kb[path.parent.name] = int(peak[1])

    with tempfile.TemporaryDirectory() as folder:
        path, started, before_s = Path(folder, "book"), time.monotonic(), sum(os.times()[:4])
        with unfinished_book(path.parent, bits) as file:
            deal_into(file, "regtest", key, bits, dealer, note_memory)
            finish(file, path)
        wall_s, cpu_s, dealt_s = (
            time.monotonic() - started,
            sum(os.times()[:4]) - before_s,
            time.process_time(),
        )
        with opened_book(path, "regtest", key) as book:
            book.verify("regtest", key, lambda done, total: None)
    verify_s = time.process_time() - dealt_s
    print(json.dumps([bits, book.size / 1e6, wall_s, cpu_s, sum(peaks_kb.values()) / 1e3, verify_s]))


def _handover_s(count: int) -> float:
    """Return the CPU time of a hand-over in which the old members state this many commitments."""
    from worlds.channel_changes import Changing

    from cluster.features.channels.host.recovery.handover import HandoverLeader
    from cluster.features.channels.signer.recovery.retiring import Retiring

    page, pass_on = Retiring._page, HandoverLeader._pass_on
    past = SimpleNamespace(of=lambda channel, number: [(False, number.to_bytes(32), 500)])

    def full_page(member: Retiring, order: Any) -> Any:
        with patch.object(member, "_past", past):
            return page(member, order)

    def pass_all(host: HandoverLeader, rounds: Any, author: int, channel: Any) -> Any:
        return pass_on(
            host, rounds, author, replace(channel, theirs=(replace(channel.theirs[0], number=count),))
        )

    cluster = Changing(3, 4).accept().deal("node3")
    with (
        patch.multiple(Retiring, _page=full_page, _revoked_count=lambda *_: count),
        patch.object(HandoverLeader, "_pass_on", pass_all),
    ):
        started = time.process_time()
        cluster.resume()
        return time.process_time() - started


def _search_s() -> float:
    """Return the CPU time for each point of a search in books that do not have the right one."""
    from worlds.channel_hosts import Hosts
    from worlds.channel_members import HOST, OTHER

    cluster = Hosts(3, 4).accept()
    cluster.run(ms=6_000)
    backup = cluster.backup()
    cluster.close(force=True)
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine()
    for name in (*cluster.node_names, HOST, OTHER):
        cluster.stop(name)
    for name in (*cluster.node_names, HOST):
        cluster.recover(name, backup)
    cluster.wait(lambda: cluster.running_host(HOST))
    cluster.run(ms=6_000)
    points = sum(1 << cluster.book_file(serial + 1)[1].header.bits for serial in range(SEARCHED_BOOKS))
    tried, started = cluster.hosted()._recovery.search._tried, time.process_time()
    for serial in range(SEARCHED_BOOKS):
        cluster.upload(serial + 1)
    cluster.wait(lambda: sum(tried.get(cluster.channel_id, {}).values()) == points)
    return float((time.process_time() - started) / points)


if __name__ == "__main__":
    sys.path.append(str(ROOT / "tests"))
    for table in tables([int(word) for word in sys.argv[1:]] or (16,)):
        print(render(table), end="\n\n", flush=True)
