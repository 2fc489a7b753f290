"""One side of `bench/release.py`: the living cluster of the tree that runs this signs a turn for each line read."""

import json
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

from bench.living import living

SETTLE_S = 0.4
"""What the nodes do after the client has its transaction counts too."""


def cpu_ms(cluster) -> float:
    """Of all threads of all five processes; Linux tells it in nanoseconds."""
    files = (
        file for one in cluster.running.values() for file in Path(f"/proc/{one.pid}/task").glob("*/schedstat")
    )
    return (sum(int(file.read_text().split()[0]) for file in files) + time.process_time_ns()) / 1e6


def main() -> None:
    with tempfile.TemporaryDirectory() as folder, living(Path(folder) / "cluster") as asker:
        for line in sys.stdin:
            inputs, in_flight, count = map(int, line.split())
            psbts = asker.psbts(count, inputs=inputs)
            before_ms = cpu_ms(asker.cluster)
            taken, rate = asker.sign(psbts, in_flight=in_flight)
            time.sleep(SETTLE_S)
            spent_ms = (cpu_ms(asker.cluster) - before_ms) / count
            print(json.dumps({"cpu_ms": spent_ms, "p50_ms": median(taken), "rate": rate}), flush=True)


if __name__ == "__main__":
    main()
