"""Turns a seed into a run, and judges it.

Ten of 16 seeds are 3-of-4, and the others 2-of-3, 3-of-5 with f of 1 or 2, and 4-of-5. Either side funds.

- The host hides entries and certificates from members, sends rival entries, overpays, and asks for old exit locks,
  secrets, closes and late preimages.
- Hostile members sign whatever the host wants, read what others send them, and lie or stay silent in exits and claims.
- The peer combines every opening, publishes any spend of the funding coin that it can complete, batches second-level
  transactions, and wins every race.
- The chain checks scripts, lock times and double spends, confirms a claim within 3 blocks, and is reorganised up to
  5 deep.
- Only t honest members meet, mostly at the last of 12 or 720 blocks, and often through one of them. Members sleep,
  crash and are rolled back.
"""

import time
import traceback
from collections import Counter
from random import Random
from typing import NamedTuple

from worlds.channel_members import OTHER

from cluster.features.channels.protocol import orders
from tests.lightning.simulation import money, payments, plots
from tests.lightning.simulation.host import Stopped
from tests.lightning.simulation.run import COMMITMENT_FEERATE, Run
from tests.lightning.simulation.start import Shape, start_of

SHAPES = (
    *[Shape(3, 4)] * 10,
    *[Shape(2, 3)] * 2,
    Shape(3, 5),
    Shape(3, 5),
    Shape(3, 5, 2),
    Shape(4, 5),
)
"""A seed's remainder chooses the shape."""


class Outcome(NamedTuple):
    """`fault` is empty if only fees and capped dust were lost. `seconds` leaves out the making of the channel."""

    seed: int
    fault: str
    lost_sats: int
    counts: Counter
    story: list
    seconds: float


def prepare(seed):
    """Return the shape of a seed's wallet, whether we fund its channel, and both made."""
    shape, we_fund = SHAPES[seed % len(SHAPES)], bool(seed // len(SHAPES) % 2)
    return shape, we_fund, start_of(shape, we_fund)


def run_seed(seed):
    random, (shape, we_fund, start) = Random(seed), prepare(seed)
    began, lost_sats = time.process_time(), 0
    run = Run(start, seed, sorted(random.sample(range(shape.n), shape.f if random.random() < 0.9 else 0)))
    run.note(
        str(shape), f"{'we fund' if we_fund else 'the peer funds'}, hostile members {list(run.loot.shares)}"
    )
    try:
        _attack(run, plots_of(seed))
        _end(run)
        count = _count(run)
        lost_sats, fault = count.lost_sats, str(count) if count.lost_sats else ""
        run.story.append(str(count))
    except Exception as error:
        fault = f"{type(error).__name__}: {error}"[:200]
        run.story.append(traceback.format_exc())
    return Outcome(seed, fault, lost_sats, run.counts, run.story, time.process_time() - began)


def plots_of(seed):
    random = Random(f"plots {seed}")
    return random.choices(list(plots.PLOTS), plots.PLOTS.values(), k=random.choice((1, 1, 2)))


def _attack(run, chosen):
    host, random, group = run.host, run.random, run.members.group
    honest = random.sample(run.members.honest, len(run.members.honest))
    host.circle = honest[: group.w - len(run.loot.shares)] if random.random() < 0.75 else honest
    if len(host.circle) < len(honest):
        run.note("members in the dark", str(honest[len(host.circle) :]))
    for plot in chosen:
        _bad_luck(run)
        run.note(f"plot: {plot.__name__}")
        try:
            plot(run)
        except Stopped as reason:
            run.story.append(f"block {run.chain.tip}: stopped: {reason}")
        if run.is_short or any(is_revoked for _, is_revoked in run.loot.exits()):
            run.thief.close_at = 0
            return
        if random.random() < 0.3:
            run.wait(random.choice((1, 12, 40)))


def _bad_luck(run):
    members, random = run.members, run.random
    if random.random() < 0.15:
        members.crash_in = random.randint(1, 40)
    spare = [i for i in members.honest if i not in run.host.circle]
    if spare and random.random() < 0.4:
        members.asleep.add(sleeper := random.choice(spare))
        run.note("sleepers", f"member {sleeper}")


def _end(run):
    """Let the peer close when it likes. Only after all deadlines does an owner close what is still open."""
    random, thief, tip = run.random, run.thief, run.chain.tip
    expiries = [htlc.expiry for htlc in run.htlcs()] or [tip + 500]
    expiry = max(tip + 1, random.choice(sorted(expiries)))
    heights = (
        tip + 1,
        random.randint(tip + 1, expiry),
        expiry - 30,
        expiry,
        expiry + 1,
        thief.close_at,
        thief.close_at,
    )
    thief.close_at = min(thief.close_at, random.choice(heights))
    if random.random() < 0.2:
        run.wait(random.choice((20, 200, 400)))
        if run.closing:
            plots.follow_log(run)
    run.wait_until_idle()
    if run.closing is None:
        run.note("forced closes by an owner")
        run.members.crash_in, order = 0, orders.AskExit(run.start.channel_id, payments.close_request(run))
        for i in run.members.honest:
            run.members.ask(i, order, sender=OTHER)
        run.wait_until_idle()
    if run.closing and random.random() < 0.1:
        plots.follow_log(run)


def _count(run):
    loot, mined = run.loot, run.chain.confirmed
    run.outside.receipts = {invoice.payment_hash for invoice in loot.invoices if loot.preimage(invoice)}
    run.counts.update(run.kind_of(each) for each in mined[1:])
    run.counts["invoices whose preimage left"] = len(run.outside.receipts) - 1
    return money.count(
        run.outside, [each.tx.to_bytes() for each in mined], max(run.feerate, COMMITMENT_FEERATE)
    )
