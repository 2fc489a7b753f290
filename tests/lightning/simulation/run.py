"""One run: its parties, and a schedule that gives the honest members no more than the design assumes.

Blocks in which nothing can happen are skipped, and so are the meetings in them. That can only harm the members.
"""

from collections import Counter
from copy import deepcopy
from random import Random

from cluster.features.channels.protocol.members import payment_orders
from tests.lightning.simulation import peer
from tests.lightning.simulation.chain import Chain
from tests.lightning.simulation.host import Host
from tests.lightning.simulation.liar import Liar
from tests.lightning.simulation.meetings import Meeting
from tests.lightning.simulation.members import Members
from tests.lightning.simulation.thief import NEVER, Thief

OPENING_FEERATE, BLOCK_MS, MAX_EVENTS = 1_000, 600_000, 300

HTLC_WINDOW, QUIET_WINDOW, MAX_DEPTH = 12, 720, 5
"""The design's assumptions: within how many blocks t honest members meet, and the deepest reorganisation."""

EXIT_BLOCKS, GRACE_BLOCKS, FORWARD_GRACE_BLOCKS = 36, 144, 2
"""When members should exit: before the expiry of the peer's HTLC, and after that of our payment or forward."""

EARLY_EXITS = {100_000: 48, 12_500: 60}
"""The blocks before its expiry at which an incoming HTLC below each amount forces the exit."""


class Run:
    """`faulty` has the honest members that have lost records and cannot yet exit again.

    `link` is the channel on which the host works. `forwards` has all that have entered the log, and `added` pairs
    them with our HTLCs. Members do not meet for the kinds of claim in `left_claims`.
    """

    def __init__(self, start, seed, hostile):
        # With separate sources, a change in the members' messages leaves a seed's plots as they are.
        random, self.luck = Random(f"adversary {seed}"), Random(f"schedule {seed}")
        self.start, self.random, self.story, self.counts = start, random, [], Counter()
        self.links, self._market = [link.copy() for link in start.links], Random(f"fees {seed}")
        self.outside, self.chain = deepcopy(start.outside), Chain(start.chain.tip, start.chain.confirmed)
        self.loot = start.loot.with_shares({i: start.shares[i] for i in hostile})
        self.payees, self.faulty, self.link = dict(start.payees), set(), self.links[0]
        self.forwards, self.added, self.left_claims = [], [], frozenset()
        self.chain.change_fees(self._market)
        self.members = Members(
            self, Random(f"members {seed}"), [i for i in range(len(start.shares)) if i not in hostile]
        )
        self.host, self.liar = Host(self, start.state, start.certificate), Liar(self, Random(f"liar {seed}"))
        pins = Random(f"pins {seed}").random() < 0.7
        self.thieves = {link.funding: Thief(self, link, pins=pins) for link in self.links}
        self.lies, self.setbacks = bool(hostile) and random.random() < 0.4, random.choice((0, 1, 1, 2))
        self._meet_at, self._confirm_at, self._undo_above, self._after_host = NEVER, 0, NEVER, False
        for i in self.members.honest:
            self.members.boot(i)

    def note(self, kind, detail=""):
        self.counts[kind] += 1
        self.story.append(f"block {self.chain.tip}: {kind}" + f": {detail}" * bool(detail))

    # What the parties call.

    @property
    def thief(self):
        return self.thieves[self.link.funding]

    def turn_to_next(self):
        """Let the host work on the next channel, if there is more than one."""
        self.link = self.links[self.links.index(self.link) - 1]

    @property
    def is_short(self):
        """True while fewer than t honest members can exit. The design then promises only that nothing is stolen."""
        return len(self.members.honest) - len(self.faulty) < self.members.group.t

    def booted(self, member):
        self.host.forget(member)

    def entered(self, forward):
        self.forwards.append(forward)
        route = " to ".join(str(channel[0] - 1) for channel in forward.channels)
        self.note(
            "forwards entered", f"channel {route}, expiries {forward.incoming.expiry} and {forward.expiry}"
        )

    def can_buy(self, payment_hash):
        """Return False for the hash of an invoice of ours whose preimage has not left."""
        return payment_hash in self.payees or payment_hash in self.loot.preimages

    def buy(self, payment_hash):
        """Return a payee's preimage, for which the adversary has then paid the payee."""
        self.outside.sold.add(payment_hash)
        return self.payees.get(payment_hash) or self.loot.preimages[payment_hash]

    def overhear(self, tx):
        """Let the adversary read a member's transaction before the mempool gets it."""
        self.loot.note_items(item for spend in tx.inputs for item in spend.witness)
        if not self.chain.mempool:
            self._confirm_at = self.chain.tip + self.luck.choice((1, 1, 1, 2, 3))
        if thief := self.thieves.get(tx.inputs[0].outpoint):
            thief.pin()

    # Time.

    def _has_htlcs(self):
        return any(link.htlcs() for link in self.links)

    def wait(self, blocks):
        """Let blocks pass after something that the adversary or an owner did."""
        self._after_host, self._meet_at = True, min(self._meet_at, self.chain.tip + self._gap())
        self._pass(self.chain.tip + blocks)

    def wait_until_idle(self, is_enough=lambda: False):
        """Go on until neither side has anything left to do."""
        self.wait(0)
        for _ in range(MAX_EVENTS):
            if is_enough() or (height := self._next_height()) >= NEVER:
                return
            self._pass(height)
        raise AssertionError("the run does not end")

    def _next_height(self):
        confirm_at = max(self._confirm_at, self.chain.tip + 1) if self.chain.mempool else NEVER
        return min(self._meet_at, confirm_at, *(thief.next_height() for thief in self.thieves.values()))

    def _pass(self, last):
        chain = self.chain
        while chain.tip < last:
            self._change_fees()
            height = min(last, self._next_height())
            self.members.advance(BLOCK_MS * (height - chain.tip))
            if self._mine(height, takes_mempool=height >= self._confirm_at):
                self._meet_at = min(self._meet_at, height - 1 + self._gap())
                if self.setbacks and self.luck.random() < 0.5:
                    self._meet_at = min(self._meet_at, height + self.luck.choice((0, 2, 4, 4)))
                    self._undo_above = min(self._undo_above, height - 1)
            if chain.tip >= self._meet_at:
                self._meet()
                self._reorganise()

    def _change_fees(self):
        """Sometimes change the rates. An eviction is a setback like a reorganisation, and members meet soon after."""
        chain = self.chain
        if self._market.random() > 0.35 or self._undo_above < NEVER or (chain.mempool and not self.setbacks):
            return
        if chain.change_fees(self._market):
            self._use_setback()
            self._meet_at = min(self._meet_at, chain.tip + MAX_DEPTH)
        self.note("changes of the chain's rate", f"{chain.feerate:_}, at least {chain.mempool.min_feerate:_}")

    def _use_setback(self):
        # An exit has 36 blocks: two late meetings and one setback. With a second, no claim confirms in time.
        self.setbacks = 0 if self._has_htlcs() else self.setbacks - 1

    def _mine(self, height, *, takes_mempool):
        first = [tx for thief in self.thieves.values() for tx in thief.transactions(height)]
        mined = self.chain.mine(height, first, takes_mempool=takes_mempool)
        for each in mined:
            outputs = " + ".join(f"{output.sats:_}" for output in each.tx.outputs)
            self.story.append(f"block {height}: mined: {self.kind_of(each)}, paying {outputs}")
        return mined

    def kind_of(self, confirmed):
        """Return in words what a mined transaction is."""
        if thief := self.thieves.get(confirmed.mined.spends[0]):
            return "close by " + thief.kinds.get(confirmed.mined.txid, "our commitment, by the members")
        return "claim: " + self.members.claims.get(confirmed.mined.txid, "the adversary's")

    def reorganise_above(self, height):
        self._undo_above = height
        self._reorganise()

    def _reorganise(self):
        """Replace the newest blocks by one more, in which the adversary's transactions come first."""
        chain, depth, self._undo_above = self.chain, self.chain.tip - self._undo_above, NEVER
        if not 0 < depth <= MAX_DEPTH:
            return
        self._use_setback()
        self.note("reorganisations", f"{depth} deep")
        last, waiting = chain.tip + 1, (*chain.undo(depth), *chain.mempool.values())
        # Nodes return a close to their mempools, so the adversary can replace it but not make it vanish.
        chain.mempool.restore(tx for tx in waiting if tx.txid() in self.members.claims or self._is_close(tx))
        self.members.advance(BLOCK_MS)
        self._meet_at = min(self._meet_at, last - 1 + self._gap())
        first = self.luck.choice((chain.tip + 1, last))
        for height in range(first, last + 1):
            self._mine(height, takes_mempool=height == last)
        if chain.tip >= self._meet_at:
            self._meet()

    def _is_close(self, tx):
        return tx.inputs[0].outpoint in self.thieves

    # Meetings.

    def _gap(self):
        window = HTLC_WINDOW if self._has_htlcs() else QUIET_WINDOW
        return self.luck.choice((window, window, self.luck.randint(1, window)))

    def _meet(self):
        members, random = self.members, self.luck
        able = [i for i in members.honest if i not in self.faulty]
        chosen = members.honest if self.is_short else random.sample(able, members.group.t)
        present = [i for i in members.honest if i in chosen or random.random() < 0.25]
        members.asleep.clear()
        if self.is_short:
            self._give_preimages()
        members.crash_in = random.randint(1, 40) if random.random() < 0.05 else 0
        listener = random.choice(chosen) if random.random() < 0.7 else None
        self.note("meetings", f"members {present}" + f", through {listener}" * (listener is not None))
        meeting = Meeting(members, present, listener, self.liar if self.lies else None)
        is_active, self._after_host = meeting.hold(after_host=self._after_host), False
        duty_at = min(map(self._next_duty, self.thieves.values()))
        self._meet_at = min(NEVER, (self.chain.tip if is_active else duty_at - 1) + self._gap())

    def _give_preimages(self):
        for preimage in filter(None, map(self.loot.preimage, self.loot.invoices)):
            for i in self.members.honest:
                self.host.ask(i, payment_orders.ShowPreimage(preimage), tells=False)

    def _next_duty(self, thief):
        """Return the next tip at which the design gives the members a duty, if nothing else happens."""
        closing, htlcs = thief.closing, thief.link.htlcs()
        if closing is None:
            heights = [htlc.expiry + (GRACE_BLOCKS if htlc.is_ours else -EXIT_BLOCKS) for htlc in htlcs]
            heights += [
                it.expiry - blocks
                for it in htlcs
                for sats, blocks in EARLY_EXITS.items()
                if not it.is_ours and it.msat < 1_000 * sats
            ]
            heights += [
                it.expiry + FORWARD_GRACE_BLOCKS for it in self.forwards if it.channel == thief.link.id
            ]
        else:
            heights = [htlc.expiry for htlc in htlcs if htlc.is_ours]
            ours = self.kind_of(closing).startswith("close by our") and not self.left_claims
            heights += [
                each.height + peer.DELAY - 1 for each in self.chain.confirmed if ours and self._waits(each)
            ]
        return min((height for height in heights if height > self.chain.tip), default=NEVER + 1)

    def _waits(self, confirmed):
        """Return True for a transaction that may have a delayed output."""
        return self._is_close(confirmed.tx) or self.members.claims.get(confirmed.mined.txid) in (
            "htlc-success",
            "htlc-timeout",
        )
