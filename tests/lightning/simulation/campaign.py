"""`make simulate-channels SEEDS=1-1000`: run seeds in several processes, and list those that lose money or stall.

`SEEDS=7` prints the story of one seed. Every seed from 100001 on has forwards.

`WITHOUT=justice` takes one rule from the members, to show that some seed then fails. A seed takes about 0.65 s of
CPU, or 0.25 s with forwards. Seeds 1 to 5,000 and 100,001 to 105,000 lose only fees and capped dust.

The runs do not cover everything:

- They have no sockets, oracles or change of members, computing takes no time, and channels are opened honestly.
- While an HTLC is open there is at most one reorganisation or eviction, and members meet within 5 blocks of an
  eviction. A second one can use up the 36 blocks of an exit.
- A reorganised close is mined again or replaced, and never vanishes.
- If a rollback leaves fewer than t honest members that can exit, the peer closes at once and shows its preimages.
  Such a run shows that nothing is stolen, not that the members could get out.
- Whatever the mempool keeps confirms within 3 blocks, even if it is pinned. Its minimum stays within 12 sat/vB.
"""

import argparse
import gc
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from multiprocessing import get_context

import pytest
from simulator.ranges import PROCESSES, seeds_of

from tests.lightning.simulation.rules import RULES, run_without, share_work

LINE_EVERY_S = 15.0


def main(arguments=None):
    """Return 1 if any seed fails."""
    parser = argparse.ArgumentParser(prog="make simulate-channels", description=__doc__)
    parser.add_argument("seeds", type=seeds_of, help="7 or 1-1000")
    parser.add_argument("--processes", type=int, default=PROCESSES)
    parser.add_argument("--without", choices=RULES, help="remove this rule from the members")
    given = parser.parse_args(arguments)
    run = partial(run_without, given.without)
    if len(given.seeds) == 1:
        outcome = run(given.seeds[0])
        print(*outcome.story, sep="\n")
        return int(bool(outcome.fault))
    with ProcessPoolExecutor(given.processes, get_context("forkserver"), _prepare) as pool:
        try:
            return report(pool.map(run, given.seeds))
        finally:
            pool.shutdown(cancel_futures=True)


def report(outcomes):
    """Print each failure when it comes, the progress, and at the end what happened in all runs."""
    counts, failed, runs, seconds, shown_at = Counter(), [], 0, 0.0, time.monotonic()
    for runs, outcome in enumerate(outcomes, 1):
        counts, seconds = counts + outcome.counts, seconds + outcome.seconds
        if outcome.fault:
            failed.append(outcome.seed)
            print(f"seed {outcome.seed} fails: {outcome.fault}", flush=True)
        if time.monotonic() - shown_at >= LINE_EVERY_S:
            shown_at = time.monotonic()
            print(
                f"up to seed {outcome.seed}: {len(failed)} failed, {seconds / runs:.2f} s of CPU a run",
                flush=True,
            )
    for kind, count in sorted(counts.items()):
        print(f"{count:>9_} {kind}")
    print(f"{runs:_} runs, {len(failed)} failed, {seconds / runs:.2f} s of CPU a run")
    if failed:
        print("failing seeds:", *failed)
        print(f"see one with: make simulate-channels SEEDS={failed[0]}")
    return int(bool(failed))


def _prepare():
    share_work(pytest.MonkeyPatch())
    gc.freeze()
    gc.set_threshold(50_000)
