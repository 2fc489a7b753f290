"""An exhaustive search of two changes in a 2-of-3 whose node X is stolen: can two rival epochs both become final?

The coordinator delivers anything in any order or never, X signs everything, owners may approve both changes, and
nobody loses records. The epochs' ids and ranks and the rules for acknowledging are the product's. Edits, delivery
and signing are modelled. Shares, delays and the removals of a losing rival are left out.
"""

from functools import cache
from itertools import count, product
from typing import NamedTuple

import pytest

from cluster.protocol.members.epoch import Epoch
from cluster.protocol.members.finality import binding_rival, has_signed_higher_rival
from cluster.protocol.members.nodes import Nodes
from cluster.protocol.members.statements import link_id
from cluster.protocol.records.members import LinkSigned

STOLEN = "X"
QUORUM = 2
FIRST = Epoch(bytes(32), 1, None, {}, Nodes(dict.fromkeys("XYZ")))
follows = cache(Epoch.follows)


class State(NamedTuple):
    """What one honest node has stored."""

    final: Epoch = FIRST
    current: Epoch = FIRST
    signed: frozenset = frozenset()
    acknowledged: frozenset = frozenset()


def child(parent, replaced, serial):
    """Return the epoch after a change that replaces this node, or with "" adds a person."""
    nodes = Nodes(
        dict.fromkeys(f"new{serial}" if name == replaced else name for name in parent.nodes.present)
    )
    proposal_id = serial.to_bytes(32)
    number = parent.number + 1
    return Epoch(link_id(parent.id, number, proposal_id), number, None, {}, nodes, {}, parent, proposal_id)


def epochs_of(pair, order):
    """Return the epochs of two changes in both sequences, with ids that rank as `order` says for each number."""
    for serial in count(step=2):
        left = child(FIRST, pair[0], serial)
        right = child(FIRST, pair[1], serial + 1)
        later = child(left, pair[1], serial + 1), child(right, pair[0], serial)
        if (left.rank < right.rank, later[0].rank < later[1].rank) == order:
            break
    is_replaced_twice = pair[0] and pair[0] == pair[1]
    return (left, right) if is_replaced_twice else (left, right, *later)


class Search:
    def __init__(self, epochs, rule):
        self.epochs = epochs
        self.rule = rule
        self.by_id = {epoch.id: epoch for epoch in (FIRST, *epochs)}
        self.honest = sorted(
            {name for epoch in self.by_id.values() for name in epoch.nodes.present} - {STOLEN}
        )

    def finds_split(self):
        steps = cache(lambda *known: set(self.steps(*known)))
        todo = [(State(),) * len(self.honest)]
        seen = set(todo)
        while todo:
            states = todo.pop()
            links, finals = self.provable(dict(zip(self.honest, states, strict=True)))
            if any(not follows(a, b) and not follows(b, a) for a, b in product(finals, finals)):
                return True
            for index, name in enumerate(self.honest):
                for step in steps(name, states[index], links, finals):
                    if (after := (*states[:index], step, *states[index + 1 :])) not in seen:
                        seen.add(after)
                        todo.append(after)
        return False

    def provable(self, states):
        """Return the epochs for which the thief can show a link, and those that it can show to be final."""
        links = tuple(
            epoch
            for epoch in self.epochs
            if sum(name == STOLEN or epoch in states[name].signed for name in epoch.parent.nodes.present)
            >= QUORUM
        )
        finals = tuple(
            epoch
            for epoch in links
            if all(name == STOLEN or epoch in states[name].acknowledged for name in epoch.nodes.present)
        )
        return links, finals

    def steps(self, name, state, links, finals):
        """Yield a node's next states. It learns something only to act on it, or if that makes it change sides."""
        for epoch in finals:
            is_rival = not follows(state.current, epoch) and not follows(epoch, state.current)
            if is_rival and follows(epoch, state.final):
                yield state._replace(final=epoch, current=epoch)
        signed = [LinkSigned(0, epoch.proposal_id, epoch.parent.id, epoch.number) for epoch in state.signed]
        for now in (FIRST, *links):
            if (
                name not in now.nodes.present
                or not follows(now, state.final)
                or now.rank < state.current.rank
            ):
                continue
            for epoch in self.epochs:
                if epoch.parent is now and epoch not in links:
                    yield state._replace(current=now, signed=state.signed | {epoch})
            is_bound = self.rule(now, state.final, state.acknowledged)
            if now is not FIRST and not is_bound and not has_signed_higher_rival(now, signed, self.by_id):
                yield state._replace(current=now, acknowledged=state.acknowledged | {now})


def can_split(pair, rule=binding_rival):
    return any(
        Search(epochs_of(pair, order), rule).finds_split() for order in product((False, True), repeat=2)
    )


# The other pairs with Z mirror one with Y.
PAIRS = [("", ""), ("", "X"), ("", "Y"), ("X", "X"), ("X", "Y"), ("Y", "Y")]


@pytest.mark.parametrize("pair", PAIRS, ids="+".join)
def test_rivals_that_share_an_honest_node_never_both_become_final(pair):
    assert not can_split(pair)


def test_the_search_finds_a_split_if_a_node_may_acknowledge_two_lines():
    assert can_split(("", "Y"), rule=lambda *_: None)


def test_rivals_that_share_only_the_thief_can_both_become_final():
    assert can_split(("Y", "Z"))
