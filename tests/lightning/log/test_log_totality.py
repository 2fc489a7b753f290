# tier: ci
"""Any well-typed entry gives a refusal, or a state that decodes again and fits a message."""

from random import Random

import msgspec
import pytest
from msgspec.structs import replace
from worlds import forwarding_log, paying_log
from worlds.channel_log import World, tag_of

from lightning.log import validator
from lightning.log.state import (
    Settle,
    State,
)
from lightning.log.steps import Entry, FactKind, Open, Rename, Seen, Unforward
from lightning.log.tags import Tag
from lightning.values import MAX_HTLCS, Refusal, decode, encode

NUMBERS = (0, 1, 2, 252, 354, 511, 512, 2**16 - 1, 2**32 - 1, 21 * 10**14, 21 * 10**17, 2**63 - 1)


def places(value, path=()):
    yield path
    if isinstance(value, dict | list):
        for key in value if isinstance(value, dict) else range(len(value)):
            yield from places(value[key], (*path, key))


def altered(value, random):
    match value:
        case bool():
            return not value
        case int():
            return random.choice((*NUMBERS, value + 1))
        case bytes():
            size = len(value)
            return random.choice(
                (bytes(size), b"\xff" * size, value[:1] + random.randbytes(size)[1:], value[:-1])
            )
        case list():
            return random.choice(([], value * 2, value[::-1], value[1:]))
    return value


def mutated(world, entry, pool, random):
    """Change a few fields or add a step of another entry. Members approve everything, so that the rules are reached."""
    steps = msgspec.msgpack.decode(encode([*entry.steps, *random.sample(pool, random.randrange(2))]))
    for _ in range(random.randrange(3) if steps else 0):
        *path, last = random.choice(list(places(steps))[1:])
        parent = steps
        for key in path:
            parent = parent[key]
        parent[last] = altered(parent[last], random)
    entry = decode(encode(replace(entry, steps=steps)), Entry)
    subjects = [
        step.proposal if isinstance(step, Open) else getattr(step, "fact", None) for step in entry.steps
    ]
    steps = [
        replace(step, verdicts=world.verdicts(subject)) if isinstance(step, Open | Seen) else step
        for step, subject in zip(entry.steps, subjects, strict=True)
    ]
    return replace(entry, steps=tuple(steps))


@pytest.mark.parametrize("we_fund", [False, True])
def test_a_hostile_entry_raises_nothing_but_a_refusal(we_fund):
    world, random = World().open(we_fund=we_fund), Random(34)
    if not we_fund:
        world.peer.add()
        world.peer.set_fee(300)
        world.settle()
    world.commit(Rename(world.channel.id, world.named()), world.seen(FactKind.CLOSED))
    assert len(refusals_of_mutations(world, random, 150)) >= 8


def test_a_hostile_entry_about_payments_raises_nothing_but_a_refusal():
    world = paying_log.World(2, 3).open()
    payment, accept = world.pay(), world.be_offered(world.invoice(), 4_000_000, 1_000_000)
    world.peer_fails()
    world.update(Settle(0), Settle(1), world.add(payment, 1), before=(accept,))
    world.exchange()
    world.peer_settles(payment, 1)
    world.exchange()
    world.see_failures()
    world.end(payment)
    assert len(refusals_of_mutations(world, Random(35), 60)) >= 10


def test_a_hostile_entry_about_forwards_raises_nothing_but_a_refusal():
    world = forwarding_log.World(2, 3).open_both()
    paid, failed, cut, refused = map(world.start, world.many_incoming(4))
    adds = (world.adding(forward, nth=nth) for nth, forward in enumerate((paid, failed, cut)))
    world.update(*adds, before=(Unforward(refused.id),))
    world.exchange()
    world.peer_settles(paid)
    world.peer_fails(1)
    world.exchange()
    world.see_failures()
    world.answer_upstream()
    for side in (world.down, world.up):
        world.commit(side().seen(FactKind.CLOSED), world.seen(FactKind.RESOLVED))
    assert refusals_of_mutations(world, Random(69), 60) >= {Tag.ROUTING_BALANCED, Tag.HTLC_ONE_USE}


def refusals_of_mutations(world, random, count):
    """Return the tags with which mutations of each entry are refused."""
    pool, state, outcomes = [step for entry in world.entries for step in entry.steps], State(), set()
    for entry in world.entries:
        for _ in range(count):
            try:
                hostile = mutated(world, entry, pool, random)
            except ValueError:
                continue
            try:
                after = validator.apply(world.group, state, hostile)
            except Refusal as refusal:
                outcomes.add(refusal.tag)
            else:
                assert decode(encode(after), State) == after
        state = validator.apply(world.group, state, entry)
    return outcomes


def test_an_oversized_entry_is_refused():
    world = World().open()
    take = world.take()
    padded = replace(take, offered=replace(take.offered, htlc_signatures=(bytes(64),) * 2 * MAX_HTLCS))
    assert tag_of(world.apply, *[padded] * 10) == Tag.COMMITMENT
    assert tag_of(world.apply, *[padded] * 50) == Tag.LOG_STEP
