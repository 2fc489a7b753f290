"""Run all benchmark parts, or those named on the command line.

The parts that use btcd or lnd need `make peers`. Every live cluster is audited afterwards.

docs/internals/performance.md has the main figures, and each part's docstring the others. Those that name no hardware
are from that page's slow virtual machine.
"""

from __future__ import annotations

import argparse
import importlib
import json
import os
import platform
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

from bench.table import Table, render

MODULES = (
    "cryptography.crypto",
    "signers.policy",
    "signers.payees",
    "signers.machines",
    "signers.process",
    "signers.cluster",
    "release",
    "speed",
    "paying.commands",
    "signers.flood",
    "signers.backlog",
    "signers.board",
    "signers.links",
    "signers.growth",
    "signers.node_log",
    "paying.payments",
    "paying.dashboard",
    "paying.electrum",
    "paying.encryption",
    "service",
    "withdrawals",
    "paying.store",
    "paying.takeover",
    "paying.wallet",
    "paying.selection",
    "cryptography.swaps",
    "lightning.routes",
    "lightning.channels",
    "lightning.distant",
    "lightning.forwards",
    "lightning.offers",
    "lightning.paywall",
    "lightning.restarts",
    "lightning.channel_growth",
    "lightning.dealing",
    "lightning.channel_history",
    "lightning.many_channels",
    "cryptography.oracles",
    "signers.joining",
    "phone",
)
PARTS = {module.rpartition(".")[2]: f"bench.{module}" for module in MODULES}
WITH_ROWS = ("release", "speed", "withdrawals", "channels")
RESULTS = Path(__file__).resolve().parent / "results.json"


def processor() -> str:
    """Return the processor's model name, or "unknown"."""
    try:
        lines = Path("/proc/cpuinfo").read_text(encoding="utf-8").splitlines()
    except OSError:
        return platform.processor() or "unknown"
    return next((line.split(":", 1)[1].strip() for line in lines if line.startswith("model name")), "unknown")


def tables_of(part: str) -> Callable[[], Iterator[Table]]:
    """Return a function that measures `PART` or `PART:ROW,ROW`. Raise ValueError for an unknown name."""
    name, _, chosen = part.partition(":")
    if name not in PARTS:
        raise ValueError(f"no such part: {name} (there are {', '.join(PARTS)})")
    if not chosen:
        return lambda: importlib.import_module(PARTS[name]).tables()
    if name not in WITH_ROWS:
        raise ValueError(f"the rows of {name} cannot be chosen; only those of {', '.join(WITH_ROWS)} can")
    module = importlib.import_module(PARTS[name])
    rows = chosen.split(",")
    if unknown := [row for row in rows if row not in module.ROWS]:
        raise ValueError(f"no such row: {unknown[0]} (there are {', '.join(module.ROWS)})")
    return lambda: module.tables(rows)


def main() -> int:
    """Run the parts, print each table as it is done, write the JSON file at the end. Return 1 if a table failed."""
    parser = argparse.ArgumentParser(prog="python -m bench", description=__doc__)
    parser.add_argument(
        "parts",
        nargs="*",
        metavar="PART",
        help=f"any of {', '.join(PARTS)}; all if none is named. "
        f"PART:ROW,ROW measures only those rows, for {', '.join(WITH_ROWS)}",
    )
    parser.add_argument(
        "--json",
        type=Path,
        default=RESULTS,
        metavar="FILE",
        help="the file to write the results to (default: bench/results.json)",
    )
    arguments = parser.parse_args()
    try:
        parts = [(part, tables_of(part)) for part in arguments.parts or PARTS]
    except ValueError as error:
        parser.error(str(error))
    machine = {"python": platform.python_version(), "processor": processor(), "cores": os.cpu_count()}
    print(f"Python {machine['python']}, {machine['processor']}, {machine['cores']} cores\n", flush=True)
    done: dict[str, object] = {}
    failed: list[str] = []
    for part, tables in parts:
        print(f"measuring {part} …", file=sys.stderr, flush=True)
        for table in tables():
            print(render(table) + "\n", flush=True)
            done[table.name] = table.as_json()
            failed += [table.name] if table.has_failed else []
    arguments.json.write_text(
        json.dumps({"machine": machine, "tables": done}, indent=2) + "\n", encoding="utf-8"
    )
    print(f"written to {arguments.json}", file=sys.stderr)
    if failed:
        print(f"missed a limit: {', '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
