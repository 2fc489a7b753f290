"""Keeps the dashboard of a client open, with the code of any checkout. For each line of input it draws the overview."""

from __future__ import annotations

import json
import sys
import time
from pathlib import Path

from assent.ui.dashboard import Dashboard
from cluster.io.storage.datadir import DataDir


def main() -> None:
    """Print the CPU milliseconds of the page's four acts, and the page of the history."""
    dashboard = Dashboard(DataDir(Path(sys.argv[1]), "regtest"), lambda event: None)
    month = time.strftime("%Y-%m-%d", time.gmtime(time.time() - 29 * 86_400))
    acts = (
        {"act": "holdings", "fresh": True},
        {"act": "balances"},
        {"act": "history", "first": month},
        {"act": "history"},
    )
    for _ in sys.stdin:
        started_s = time.process_time()
        replies = [dashboard.act({"wallet": "bench", **act})["reply"] for act in acts]
        print(json.dumps([1000 * (time.process_time() - started_s), replies[-1]]), flush=True)


if __name__ == "__main__":
    main()
