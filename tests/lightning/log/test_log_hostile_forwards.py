# tier: ci
"""A hostile host with both peers tries every step about forwards in any order, and gets every verdict.

The peers' own lists of updates show that whatever the next peer can take is covered by an incoming HTLC.
"""

from collections import Counter
from contextlib import suppress
from random import Random

import pytest
from worlds.forwarding_log import World
from worlds.removed_rules import remove_rule

from lightning.log import queries
from lightning.log.state import Add, Fail, Settle, State
from lightning.log.steps import FactKind, Preimage, Unforward
from lightning.log.tags import Tag
from lightning.values import Refusal, decode, encode


class Walk:
    def __init__(self, seed):
        self.world, self.random = World(2, 3).open_both(), Random(seed)
        self.htlcs = self.world.many_incoming(5)
        self.forwards = [self.world.start(htlc) for htlc in self.htlcs]

    def start(self):
        self.forwards.append(self.world.start(self.random.choice(self.htlcs)))

    def unforward(self):
        self.world.commit(Unforward(self.random.choice(self.forwards).id))

    def add(self):
        self.world.update(self.world.adding(self.random.choice(self.forwards)))

    def answer(self):
        htlc_id = self.random.choice(self.htlcs).id
        self.world.up().update(self.random.choice([Fail(htlc_id, 0), Settle(htlc_id)]))

    def reveal(self):
        self.world.commit(Preimage(self.world.preimages[self.htlcs[0].payment_hash]))

    def see_gone(self):
        htlc_id = self.random.randrange(self.world.down().channel.our_next_htlc_id or 1)
        self.world.commit(self.world.seen_htlc(FactKind.HTLC_GONE, htlc_id))

    def remove(self):
        world = self.world.down()
        for htlc in world.channel.ours[-1].balances.htlcs[:1]:
            settle = Settle(htlc.id, world.preimages[htlc.payment_hash])
            world.peer.sent.append(self.random.choice([settle, Fail(htlc.id, 0)]))
            world.receive()

    def advance(self):
        world = self.random.choice([self.world.up, self.world.down, self.world.down])()
        if len(world.channel.theirs) == 2:
            world.commit(world.peer.revoke())
        elif world.channel.acked:
            world.receive()
        else:
            world.update()

    def outcomes(self):
        """Return, for each HTLC of ours, the kinds of the next peer's answer and of ours upstream."""
        state, payer, payee = self.world.state, self.world.upstream[2], self.world.downstream[2]
        ours = [update.htlc for update in payee.received if isinstance(update, Add)]
        assert len({htlc.payment_hash for htlc in ours}) == len(ours), "an HTLC is forwarded twice"
        theirs = {update.id: type(update) for update in payee.sent}
        answers = {self.htlcs[update.id].payment_hash: type(update) for update in payer.received}
        live = {htlc for each in self.world.down().channel.theirs for htlc in each.balances.htlcs}
        found = [(theirs.get(htlc.id), answers.get(htlc.payment_hash)) for htlc in ours]
        for htlc, (their, our) in zip(ours, found, strict=True):
            assert our is not Fail or (their is Fail and htlc not in live), "ours is not covered"
            assert (their, our) != (Settle, None) or htlc.payment_hash in queries.known_preimages(state)
        assert decode(encode(state), State) == state
        return found

    def run(self):
        moves = [self.start, self.unforward, self.reveal, self.remove]
        moves += [self.add, self.answer, self.see_gone, self.advance, self.advance] * 3
        for _ in range(200):
            with suppress(Refusal):
                self.random.choice(moves)()
                self.outcomes()
        return self.outcomes()


def outcomes_of_walks():
    return Counter(outcome for seed in range(5) for outcome in Walk(seed).run())


def test_no_order_of_steps_leaves_an_htlc_of_ours_uncovered():
    assert outcomes_of_walks().keys() >= {(Settle, Settle), (Fail, Fail)}


def test_the_walks_find_the_loss_without_the_rule_about_fails(monkeypatch):
    remove_rule(monkeypatch, Tag.HTLC_FAIL)
    with pytest.raises(AssertionError, match="not covered"):
        outcomes_of_walks()
