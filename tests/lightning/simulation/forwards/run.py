"""A run with forwards: an opening, an ending, and often one of the other plots between or after them.

A forward may cost nothing, and must earn its fee once the outgoing peer has settled it in an open channel. Beside the
limits that `campaign` lists, these runs have their own:

- Forwards have 15,000 sat or more. A smaller one may be unable to pay for its claim at the simulated rates.
- A peer can win the race with our timeout, but cannot delay it by pinning or replacement cycling.
- The count is one sum, so an incoming HTLC that members claim although ours came back could hide a loss.
- The host is never the real one, and no spend asks for the coins that a forward keeps.
"""

from contextlib import contextmanager
from dataclasses import replace
from hashlib import sha256
from random import Random

from lightning.log import sessions
from tests.lightning.simulation import hostile_host
from tests.lightning.simulation.forwards import endings, moves, openings
from tests.lightning.simulation.host import Stopped
from tests.lightning.simulation.start import SATS
from tests.lightning.simulation.thief import LIVE

THOROUGH_EVERY, SWEEPS = 8, frozenset({"to-remote", "delayed", "second-delayed"})
"""Only a thorough run closes every channel, waits for these claims without a deadline, and compares kept duties."""

LONG_DELTA_BLOCKS = 1_500
"""An incoming HTLC with so many more blocks outlasts the time for justice in the outgoing channel."""


def plots_of(plan):
    """Return a seed's opening, its ending, and another plot or None."""
    random = Random(f"plots {plan.seed}")
    if plan.seed % 250 == 1:  # rare, because its 30 timeouts make a long run
        return openings.behind_payments, endings.fall_silent, None
    tables = openings.OPENINGS, endings.ENDINGS, hostile_host.PLOTS
    [opening], [ending], [other] = (random.choices(list(each), each.values()) for each in tables)
    if opening is openings.eight and random.random() < 0.5:
        ending = endings.fall_silent
    return (
        opening,
        ending,
        other if random.random() < 0.25 and opening is not openings.without_coins else None,
    )


def _our_sats(link):
    """Return what the peer's newest signed commitment leaves us, with the fee and the anchors if we fund."""
    built = link.theirs[-1].built
    sats = {output.script: output.sats for output in built.tx.outputs}
    return SATS - sats[built.trees.to_local.script] if link.we_fund else sats[built.trees.to_remote.script]


class Forwarded(hostile_host.Attacked):
    """`route` has the incoming and the outgoing channel. The `patient` peer leaves the close to the members."""

    def __init__(self, start, plan):
        super().__init__(start, plan)
        self.route, self.delta, self.patient = self.random.sample(self.links, 2), moves.DELTA_BLOCKS, None
        self.is_thorough = self.members.compares_duties = plan.seed % THOROUGH_EVERY == 0
        self.lies &= self.is_thorough or self.random.random() < 0.3
        self.strangers = [replace(self.link, id=b"s" * 32)]
        self.counts["runs with one wallet coin"] += plan.has_one_coin
        if self.random.random() < 0.3:
            self.downstream.style = "never"
        for thief in self.thieves.values():
            # Justice takes the whole channel, so a revoked commitment tests little about its forwards.
            thief.wish = LIVE if self.random.random() < 0.8 else None
            thief.hides_preimages = self.random.random() < 0.5

    @property
    def upstream(self):
        return self.thieves[self.route[0].funding]

    @property
    def downstream(self):
        return self.thieves[self.route[1].funding]

    def close(self, thief, wish):
        thief.wish, thief.close_at = wish, 0

    def entered(self, forward):
        """Note a forward. Crashes begin only now, so that every run has one."""
        if not self.forwards:
            hostile_host.bad_luck(self)
        super().entered(forward)

    def _meet(self):
        super()._meet()
        if not self.forwards:  # a crash that the meeting did not reach must not stop the first forward
            self.members.crash_in = 0

    def first_timeout(self):
        return next((each for each in self.chain.confirmed if self.kind_of(each).endswith("-timeout")), None)

    def play(self):
        hostile_host.choose_circle(self)
        self._attack(*plots_of(self.plan))
        assert self.forwards, "the run has no forward"
        self._end()
        self._count_claims()
        return hostile_host.count(self)

    def _attack(self, opening, ending, other):
        forwards, is_between = [], self.random.random() < 0.5
        if ending is endings.take_and_fail:
            self.delta = LONG_DELTA_BLOCKS
        with self._plot("opening", opening):
            forwards = opening(self)
        if other and is_between and self._mix_in(other):
            return
        if forwards:
            with self._plot("ending", ending):
                ending(self, forwards)
        if other and not is_between and not self._mix_in(other):
            with self._plot("ending after another plot", endings.take_on_chain):
                endings.take_on_chain(self, openings.large(self))
        if self.plan.deletes and not self.faulty:
            self.members.delete_history(self.random.choice(self.members.honest))

    def _mix_in(self, plot):
        """Play a plot without forwards, and return True if the peers must now close."""
        self.link = self.random.choice(self.route)
        with self._plot("plot", plot):
            plot(self)
        return hostile_host.close_if_over(self)

    @contextmanager
    def _plot(self, kind, plot):
        self.note(f"{kind}: {plot.__name__}")
        try:
            yield
        except Stopped as reason:
            self.story.append(f"block {self.chain.tip}: stopped: {reason}")

    def _end(self):
        """Let the peers close when they like. No owner helps before all incoming HTLCs have expired."""
        resting = [it for it in self.thieves.values() if self._is_at_rest(it) and not self.is_thorough]
        self.left_claims = frozenset() if self.is_thorough else SWEEPS
        for thief in self.thieves.values():
            if thief not in (self.patient, *resting):
                hostile_host.time_close(self, thief)
        self.wait(max(it.incoming.expiry for it in self.forwards) + 2 - self.chain.tip)
        self.wait_until_idle()
        still_open = [it for it in self.thieves.values() if it.closing is None]
        hostile_host.close_by_owner(self, [it.link for it in still_open if it not in resting])
        self.outside.open_sats = {it.link.funding: _our_sats(it.link) for it in resting}
        safe = set() if self.is_thorough else set(self._safe_scripts())
        coins = self.chain.unspent.items()
        self.outside.open_sats |= {at: coin.output.sats for at, coin in coins if coin.output.script in safe}

    def _safe_scripts(self):
        """Yield the scripts of commitments that only we can spend, however long we wait."""
        for link in self.links:
            yield link.theirs[-1].built.trees.to_remote.script
            for channel, ours in link.ours:
                if not self.loot.secret(channel, ours):
                    trees = sessions.our_commitment(channel, ours).trees
                    yield from (trees.to_local.script, trees.second_level.script)

    def _is_at_rest(self, thief):
        """Return True if the peer can only close at the final balance. Other runs test that, so it may stay open."""
        link, (theirs, *newer) = thief.link, thief.link.channel.theirs
        if thief.wish != LIVE or link.closes or newer or any(self.loot.exits(link)):
            return False
        is_signed = link.theirs[-1].built.number == theirs.number
        return is_signed and not theirs.balances.htlcs and link.ours[-1][1].balances == theirs.balances

    def _count_claims(self):
        hashes = {forward.payment_hash for forward in self.forwards}
        for each in self.chain.confirmed:
            side = "upstream by members" if each.mined.txid in self.members.claims else "downstream by peers"
            shown = (sha256(item).digest() for spend in each.tx.inputs for item in spend.witness)
            self.counts[f"forwards claimed on chain, {side}"] += sum(key in hashes for key in shown)
            if self.kind_of(each).endswith("-timeout"):
                expiries = {forward.expiry for forward in self.forwards}
                self.counts["timeouts of forwards on chain"] += each.tx.locktime in expiries
