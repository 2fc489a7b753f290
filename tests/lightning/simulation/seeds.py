"""Turns a seed into a run, and judges it. `hostile_host.py`, `forwards/` and `neighbours/` have the kinds of run."""

import time
import traceback
from collections import Counter
from multiprocessing import get_context
from typing import NamedTuple
from unittest.mock import patch

from tests.lightning.simulation import hostile_host
from tests.lightning.simulation.forwards.run import Forwarded
from tests.lightning.simulation.neighbours import run as neighbours
from tests.lightning.simulation.neighbours.world import CROWD, world_of
from tests.lightning.simulation.start import start_of

_often_whole = patch("lightning.log.deltas.WHOLE_EVERY", 5)
"""A run is far shorter than 256 entries, and only what lies beneath a whole state can be deleted."""


class Outcome(NamedTuple):
    """`fault` is empty if the run kept its promises. `seconds` leaves out the making of the channels."""

    seed: int
    fault: str
    lost_sats: int
    counts: Counter
    story: list
    seconds: float


@_often_whole
def prepare(plan):
    """Return the wallet and the channels with which a run begins."""
    if plan.has_real_host:
        return world_of(plan.shape.t, plan.shape.n, CROWD * plan.has_crowd)
    return start_of(plan.shape, plan.we_fund, plan.has_forwards, plan.has_one_coin)


def run_plan(plan):
    start = prepare(plan)
    if plan.has_real_host:
        return _forked(lambda: _judged(neighbours.Run, start, plan))
    return _judged(Forwarded if plan.has_forwards else hostile_host.Attacked, start, plan)


@_often_whole
def _judged(kind, start, plan):
    began, lost_sats = time.process_time(), 0
    run = kind(start, plan)
    try:
        count = run.play()
        lost_sats, fault = count.lost_sats, str(count) if count.lost_sats else ""
        run.story.append(str(count))
    except Exception as error:
        fault = f"{type(error).__name__}: {error}"[:300]
        run.story.append(traceback.format_exc())
    counts = run.counts + run.chain.mempool.counts
    return Outcome(plan.seed, fault, lost_sats, counts, run.story, time.process_time() - began)


def _forked(work):
    """Return the result of `work` in a copy of this process. That is the cheapest copy of a running cluster."""
    context = get_context("fork")
    reader, writer = context.Pipe(duplex=False)
    with writer:
        child = context.Process(target=lambda: writer.send(work()), daemon=True)
        child.start()
    with reader:
        result = reader.recv()
    child.join()
    return result
