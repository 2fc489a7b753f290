"""A run against a hostile host, with hostile peers in one to three channels, and mostly with f hostile members.

- The host hides entries and certificates from members, sends rival entries, overpays, and asks for old exit locks,
  secrets, closes and late preimages.
- Hostile members sign whatever the host wants, read what others send them, and lie or stay silent in exits and claims.
- The peer combines every opening, publishes any spend of the funding coin that it can complete, batches second-level
  transactions, and wins every race.
- The chain checks scripts, lock times and double spends, confirms a claim within 3 blocks, and is reorganised up to
  5 deep. Its fee rate and its mempool's minimum change.
- Only t honest members meet, mostly at the last of 12 or 720 blocks, and often through one of them. Members sleep,
  crash, delete their history and are rolled back.
"""

from random import Random

from worlds.channel_members import OTHER

from cluster.features.channels.protocol.members import orders
from tests.lightning.simulation import fee_plots, money, payments, plots
from tests.lightning.simulation.host import Stopped
from tests.lightning.simulation.run import Run
from tests.lightning.simulation.thief import REVOKED

PLOTS = plots.PLOTS | fee_plots.PLOTS


class Attacked(Run):
    def __init__(self, start, plan):
        random, shape = Random(plan.seed), plan.shape
        hostile = sorted(random.sample(range(shape.n), shape.f if random.random() < 0.9 else 0))
        super().__init__(start, plan.seed, hostile)
        self.plan = plan
        self.note(str(shape), f"hostile members {hostile}")
        self.note(f"channels: {len(self.links)}", f"we fund {plan.we_fund}")

    def play(self):
        """Return the count of the wallet's money."""
        _attack(self, plots_of(self.plan))
        _end(self)
        return count(self)


def plots_of(plan):
    random = Random(f"plots {plan.seed}")
    return random.choices(list(PLOTS), PLOTS.values(), k=random.choice((1, len(plan.we_fund), 2)))


def choose_circle(run):
    """Choose with whom the host works, and return the honest members with those first."""
    host, random, group = run.host, run.random, run.members.group
    honest = random.sample(run.members.honest, len(run.members.honest))
    host.circle = honest[: group.w - len(run.loot.shares)] if random.random() < 0.75 else honest
    if len(host.circle) < len(honest):
        run.note("members in the dark", str(honest[len(host.circle) :]))
    return honest


def close_if_over(run):
    """Let all peers close, and return True, if too few members can exit or our revoked commitment is out."""
    is_over = run.is_short or any(is_revoked for _, is_revoked in run.loot.exits(run.link))
    for thief in run.thieves.values() if is_over else ():
        thief.close_at = 0
    return is_over


def _attack(run, chosen):
    random, group, honest = run.random, run.members.group, choose_circle(run)
    run.link = random.choice(run.links)
    for plot in chosen:
        run.turn_to_next()
        bad_luck(run)
        run.note(f"plot: {plot.__name__}", f"channel {run.links.index(run.link)}")
        try:
            plot(run)
        except Stopped as reason:
            run.story.append(f"block {run.chain.tip}: stopped: {reason}")
        if close_if_over(run):
            return
        if run.plan.deletes:
            _delete_history(run, honest[: random.choice((1, group.n, group.n))])
        if random.random() < 0.3:
            run.wait(random.choice((1, 12, 40)))


def _delete_history(run, members):
    """Let members delete, after which the peer likes its oldest commitment with HTLCs best."""
    for i in members:
        run.members.delete_history(i)
    if run.thief.wish is None and run.random.random() < 0.7:
        run.thief.wish, run.thief.favourite = REVOKED, run.link.theirs[1].tx


def bad_luck(run):
    members, random = run.members, run.random
    if random.random() < 0.15:
        members.crash_in = random.randint(1, 40)
    spare = [i for i in members.honest if i not in run.host.circle]
    if spare and random.random() < 0.4:
        members.asleep.add(sleeper := random.choice(spare))
        run.note("sleepers", f"member {sleeper}")


def time_close(run, thief):
    random, tip = run.random, run.chain.tip
    expiries = [htlc.expiry for htlc in thief.link.htlcs()] or [tip + 500]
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


def _end(run):
    """Let the peers close when they like. Only after all deadlines does an owner close what is still open."""
    random, thieves = run.random, run.thieves.values()
    for thief in thieves:
        time_close(run, thief)
    if random.random() < 0.2:
        run.wait(random.choice((20, 200, 400)))
        if any(thief.closing for thief in thieves):
            plots.follow_log(run)
    run.wait_until_idle()
    close_by_owner(run, [thief.link for thief in thieves if thief.closing is None])
    if random.random() < 0.1:
        plots.follow_log(run)


def close_by_owner(run, links):
    for link in links:
        run.note("forced closes by an owner")
        run.link, run.members.crash_in = link, 0
        order = orders.AskExit(link.id, payments.close_request(run))
        for i in run.members.honest:
            run.members.ask(i, order, sender=OTHER)
    if links:
        run.wait_until_idle()


def count(run):
    loot, mined, first = run.loot, run.chain.confirmed, len(run.links)
    run.outside.receipts = {invoice.payment_hash for invoice in loot.invoices if loot.preimage(invoice)}
    run.counts.update(run.kind_of(each) for each in mined[first:])
    run.counts["invoices whose preimage left"] = len(run.outside.receipts) - len(run.start.loot.invoices)
    return money.count(
        run.outside,
        [each.tx.to_bytes() for each in mined],
        run.chain.feerates,
        first,
    )
