"""One run: its parties, and a schedule that gives the honest members no more than the design assumes.

Blocks in which nothing can happen are skipped, and so are the meetings in them. That can only harm the members.
"""

from collections import Counter
from copy import deepcopy
from random import Random

from cluster.features.channels.protocol import orders
from lightning.log.updates import live_balances
from tests.lightning.simulation import peer
from tests.lightning.simulation.chain import Chain
from tests.lightning.simulation.host import Host
from tests.lightning.simulation.liar import Liar
from tests.lightning.simulation.meetings import Meeting
from tests.lightning.simulation.members import Members
from tests.lightning.simulation.thief import NEVER, Thief

COMMITMENT_FEERATE, BLOCK_MS, MAX_EVENTS = 2_500, 600_000, 300

HTLC_WINDOW, QUIET_WINDOW, MAX_DEPTH = 12, 720, 5
"""The design's assumptions: within how many blocks t honest members meet, and the deepest reorganisation."""

EXIT_BLOCKS, GRACE_BLOCKS = 36, 144
"""When members should exit: before the expiry of the peer's HTLC, and after that of ours."""


class Run:
    """`faulty` has the honest members that have lost records and cannot yet exit again."""

    def __init__(self, start, seed, hostile):
        # With separate sources, a change in the members' messages leaves a seed's plots as they are.
        random, self.luck = Random(f"adversary {seed}"), Random(f"schedule {seed}")
        self.start, self.random, self.peer, self.story, self.counts = start, random, start.peer, [], Counter()
        self.outside, self.chain = deepcopy(start.outside), Chain(start.chain.tip, start.chain.confirmed)
        self.loot = start.loot.with_shares({i: start.shares[i] for i in hostile})
        self.payees, self.faulty, self.feerate = (
            dict(start.payees),
            set(),
            random.choice((253, 1_000, 2_000, 4_000)),
        )
        self.members = Members(
            self, Random(f"members {seed}"), [i for i in range(len(start.shares)) if i not in hostile]
        )
        self.host, self.thief, self.liar = (
            Host(self, start.state, start.certificate),
            Thief(self, pins=Random(f"pins {seed}").random() < 0.7),
            Liar(self, Random(f"liar {seed}")),
        )
        self.lies, self.reorgs = bool(hostile) and random.random() < 0.4, random.choice((0, 0, 1, 2))
        self._meet_at, self._confirm_at, self._undo_above, self._after_host = NEVER, 0, NEVER, False
        self._channel = start.state.channel(start.channel_id)
        for i in self.members.honest:
            self.members.boot(i)

    def note(self, kind, detail=""):
        self.counts[kind] += 1
        self.story.append(f"block {self.chain.tip}: {kind}" + f": {detail}" * bool(detail))

    # What the parties call.

    @property
    def closing(self):
        return self.chain.spender(self.outside.funding)

    @property
    def channel(self):
        """The newest certified version of the channel, also after it has left the log."""
        self._channel = self.host.state.channel(self.start.channel_id) or self._channel
        return self._channel

    @property
    def is_short(self):
        """True while fewer than t honest members can exit. The design then promises only that nothing is stolen."""
        return len(self.members.honest) - len(self.faulty) < self.members.group.t

    def oldest_live_number(self):
        return self.channel.theirs[0].number

    def booted(self, member):
        self.host.forget(member)

    def buy(self, payment_hash):
        """Return a payee's preimage, for which the adversary has then paid the payee."""
        self.outside.sold.add(payment_hash)
        return self.payees[payment_hash]

    def broadcast(self, tx):
        """Take a member's transaction, which the adversary reads. Return True if the mempool has changed."""
        self.loot.note_items(item for spend in tx.inputs for item in spend.witness)
        was_empty = not self.chain.mempool
        if not self.chain.offer(self.thief.in_place_of(tx) if self._is_close(tx) else tx):
            return False
        if was_empty:
            self._confirm_at = self.chain.tip + self.luck.choice((1, 1, 1, 2, 3))
        return True

    # Time.

    def htlcs(self):
        """Return the HTLCs of every commitment that is live, or that a rival entry has."""
        oldest = self.channel.ours[0].number
        drafted = (ours.balances for _, ours in self.loot.ours if ours.number >= oldest)
        return {htlc for balances in (*live_balances(self.channel), *drafted) for htlc in balances.htlcs}

    def wait(self, blocks):
        """Let blocks pass after something that the adversary or an owner did."""
        self._after_host, self._meet_at = True, min(self._meet_at, self.chain.tip + self._gap())
        self._pass(self.chain.tip + blocks)

    def wait_until_idle(self):
        """Go on until neither side has anything left to do."""
        self.wait(0)
        for _ in range(MAX_EVENTS):
            if (height := self._next_height()) >= NEVER:
                return
            self._pass(height)
        raise AssertionError("the run does not end")

    def _next_height(self):
        confirm_at = max(self._confirm_at, self.chain.tip + 1) if self.chain.mempool else NEVER
        return min(self._meet_at, self.thief.next_height(), confirm_at)

    def _pass(self, last):
        chain = self.chain
        while chain.tip < last:
            height = min(last, self._next_height())
            self.members.advance(BLOCK_MS * (height - chain.tip))
            if self._mine(height, takes_mempool=height >= self._confirm_at):
                self._meet_at = min(self._meet_at, height - 1 + self._gap())
                if self.reorgs and self.luck.random() < 0.5:
                    self._meet_at = min(self._meet_at, height + self.luck.choice((0, 2, 4, 4)))
                    self._undo_above = min(self._undo_above, height - 1)
            if chain.tip >= self._meet_at:
                self._meet()
                self._reorganise()

    def _mine(self, height, *, takes_mempool):
        mined = self.chain.mine(height, self.thief.transactions(height), takes_mempool=takes_mempool)
        for each in mined:
            outputs = " + ".join(f"{output.sats:_}" for output in each.tx.outputs)
            self.story.append(f"block {height}: mined: {self.kind_of(each)}, paying {outputs}")
        return mined

    def kind_of(self, confirmed):
        """Return in words what a mined transaction is."""
        if self.outside.funding in confirmed.mined.spends:
            return "close by " + self.thief.kinds.get(confirmed.mined.txid, "our commitment, by the members")
        return "claim: " + self.members.claims.get(confirmed.mined.txid, "the adversary's")

    def _reorganise(self):
        """Replace the newest blocks by one more, in which the adversary's transactions come first."""
        chain, depth, self._undo_above = self.chain, self.chain.tip - self._undo_above, NEVER
        if not 0 < depth <= MAX_DEPTH:
            return
        # An exit has 36 blocks: two late meetings and one reorganisation. With a second, no claim confirms in time.
        self.reorgs = 0 if self.htlcs() else self.reorgs - 1
        self.note("reorganisations", f"{depth} deep")
        waiting, chain.mempool, last = list(chain.mempool.values()), {}, chain.tip + 1
        # Nodes return a close to their mempools, so the adversary can replace it but not make it vanish.
        for tx in (*chain.undo(depth), *waiting):
            if tx.txid() in self.members.claims or self._is_close(tx):
                chain.offer(tx)
        self.members.advance(BLOCK_MS)
        self._meet_at = min(self._meet_at, last - 1 + self._gap())
        first = self.luck.choice((chain.tip + 1, last))
        for height in range(first, last + 1):
            self._mine(height, takes_mempool=height == last)
        if chain.tip >= self._meet_at:
            self._meet()

    def _is_close(self, tx):
        return tx.inputs[0].outpoint == self.outside.funding

    # Meetings.

    def _gap(self):
        window = HTLC_WINDOW if self.htlcs() else QUIET_WINDOW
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
        self._meet_at = min(NEVER, (self.chain.tip if is_active else self._next_duty() - 1) + self._gap())

    def _give_preimages(self):
        for preimage in filter(None, map(self.loot.preimage, self.loot.invoices)):
            for i in self.members.honest:
                self.host.ask(i, orders.ShowPreimage(preimage), tells=False)

    def _next_duty(self):
        """Return the next tip at which the design gives the members a duty, if nothing else happens."""
        closing, htlcs = self.closing, self.htlcs()
        if closing is None:
            heights = [htlc.expiry + (GRACE_BLOCKS if htlc.is_ours else -EXIT_BLOCKS) for htlc in htlcs]
        else:
            heights = [htlc.expiry for htlc in htlcs if htlc.is_ours]
            ours = self.kind_of(closing).startswith("close by our")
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
