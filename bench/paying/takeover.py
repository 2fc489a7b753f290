"""How the time and the memory of a takeover from PostgreSQL grow with the number of earlier payments.

The histories are those of part `payments`. `ASSENT_BENCH_PAYMENTS` sets the longer one, and the other has a tenth.
This needs Linux.

A new withdrawal is timed from the start of `assent client take-over`. Both kinds of standby download and index the
log, but a former writer has scanned the chain already. The histories have no labels or verdicts.

In one run on two busy Xeon cores at 2 GHz, a former writer answered after 40 s with 10,000 payments and 343 s with
100,000, and no process exceeded 103 MiB. The part fails if a figure grows more than tenfold, which the CPU of a
former writer's command does (18 and 198 s).
"""

from __future__ import annotations

import re
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

from worlds.btcd import Btcd
from worlds.http_api import ApiClient
from worlds.ports import free_port
from worlds.postgres import Postgres, postgres

from assent.demo.local_cluster import CLIENT
from bench.living import FRIEND
from bench.paying.payments import MANY, Payer, cost_of, with_histories
from bench.paying.store import DISK, row, without_peers
from bench.table import Table
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.control_socket import process_at

GROWTH = 10
COUNTS = MANY // GROWTH, MANY
STANDBY = "standby"
CASES = {"never used": STANDBY, "former writer": CLIENT}
"""Who takes over: first a standby that was prepared before the first payment, and then the writer before it."""

_PATIENCE_S = 3600


def prepare_standby(server: Postgres, payer: Payer) -> None:
    cluster, root = payer.cluster, payer.cluster.root
    run = partial(cluster.run, passphrase=True)
    file, code = str(root / "handover"), root / "code"
    run(CLIENT, "store", "use", server.login(root.name)).need()
    write_private(code, str(run(CLIENT, "client", "standby", "--out", file).need()["code"]).encode())
    shutil.copy(root / f"{CLIENT}.passphrase", root / f"{STANDBY}.passphrase")
    run(STANDBY, "client", "standby", file, "--code-file", str(code), "--kdf-memory", "19").need()


def upload_history(payer: Payer, node: Btcd) -> ApiClient:
    """Put the history into the store, and return a program that can use either machine."""
    run, port = partial(payer.cluster.run, passphrase=True, timeout_s=_PATIENCE_S), free_port()
    run(CLIENT, "store", "renew", "--yes").need()
    run(STANDBY, "chain", "use", node.where).need()
    for name in CASES.values():
        run(name, "service", "configure", "--http", str(port)).need()
    token = run(CLIENT, "token", "create", "program", "--scope", "read,pay").need()["token"]
    return ApiClient(port, str(token), "bench")


def await_status(program: ApiClient, key: str, *statuses: str) -> None:
    """Repeat a withdrawal until it is acknowledged, with one of `statuses` if any are given."""
    deadline_s = time.monotonic() + _PATIENCE_S
    while time.monotonic() < deadline_s:
        with suppress(ConnectionError):
            answer = program.pay(key, to=FRIEND)
            if answer.status != 503:
                if answer.status > 201 or answer["payment"]["status"] == "failed":
                    raise RuntimeError(f"the withdrawal failed: {answer}")
                if not statuses or answer["payment"]["status"] in statuses:
                    return
        time.sleep(0.1)
    raise RuntimeError(f"the withdrawal {key} is stuck")


def peak_mib(pid: int) -> float:
    return int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) / 1024


def measure(payer: Payer, program: ApiClient, name: str) -> dict[str, float]:
    """Take over on the machine `name`, start its service and pay. All elapsed times count from the beginning."""
    print(f"  {name} takes over {payer.count:,} payments", file=sys.stderr, flush=True)
    cluster, began_s = payer.cluster, time.monotonic()
    cpu_s, command_mib, _ = cost_of(cluster.words(name, "client", "take-over", passphrase=True))
    figures = {"the command's CPU, s": cpu_s, "until the command ends, s": time.monotonic() - began_s}
    try:
        cluster.run(name, "service", "run", "--background", passphrase=True, timeout_s=_PATIENCE_S).need()
        await_status(program, name)
        figures["until the service answers, s"] = time.monotonic() - began_s
        await_status(program, name, "broadcast")
        figures["until its first broadcast, s"] = time.monotonic() - began_s
        if [payment["status"] for payment in program.get("payments", key="order-3")["payments"]] != [
            "confirmed"
        ]:
            raise RuntimeError("the new writer does not know an earlier key")
        service_mib = peak_mib(process_at(DataDir(cluster.datadir(name), "regtest").control_socket))
    finally:
        cluster.run(name, "stop")
    return figures | {"the command's peak, MiB": command_mib, "the service's peak, MiB": service_mib}


def tables() -> Iterator[Table]:
    """Yield the table of costs. It fails if one of them grows faster than the history."""
    if skipped := without_peers("takeover"):
        yield skipped
        return
    rows = []
    with (
        postgres(DISK) as server,
        tempfile.TemporaryDirectory(dir=DISK) as folder,
        with_histories(Path(folder), COUNTS, partial(prepare_standby, server)) as (node, payers, _),
    ):
        sides = [(payer, upload_history(payer, node)) for payer in payers]
        for case, name in CASES.items():
            few, many = (measure(*side, name) for side in sides)
            rows += (
                row(f"{case}: {what}", [[few[what]], [many[what]]], f"ratio <= {GROWTH}") for what in few
            )
            node.mine(6)
    yield Table(
        name="takeover",
        title="`assent client take-over` and the wallet service's start, by the number of earlier payments",
        columns=("standby", *(f"{count:,}" for count in COUNTS), "ratio", "bar", "result"),
        rows=tuple(rows),
        has_failed=any(cells[-1] == "MISSED" for cells in rows),
    )
