"""Any well-typed entry gives a refusal, or a state that decodes again and fits a message."""

from random import Random

import msgspec
import pytest
from msgspec.structs import replace
from worlds import forwarding_log, paying_log
from worlds.channel_log import World, tag_of
from worlds.full_wallet import full_channel

from lightning.log import sizes, validator
from lightning.log.state import (
    MAX_AHEAD,
    MAX_ENTERED,
    MAX_FUNDING_INPUTS,
    MAX_INDEXES,
    OLD_MAX_PAYMENTS,
    Accepted,
    Add,
    Fail,
    InvoiceLock,
    Part,
    Paying,
    Payment,
    SetFee,
    Settle,
    State,
)
from lightning.log.steps import Entry, FactKind, Open, Rename, Seen, Unforward
from lightning.log.tags import Tag
from lightning.terms import Htlc
from lightning.values import MAX_HTLCS, OLD_MAX_CHANNELS, Refusal, decode, encode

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


def test_the_largest_state_stays_within_its_limit():
    """Otherwise peers could fill the state until no step, not even a fail or a close, is accepted."""
    world = World().open()
    channel, big = world.channel, 2**62
    count = -(-sizes.MAX_WALLET_HTLCS // OLD_MAX_CHANNELS)
    htlcs = (Htlc(False, big, 10**18, bytes(32), 2**31, bytes(32)),) * count
    balances = replace(channel.ours[0].balances, ours_msat=10**18, theirs_msat=10**18, htlcs=htlcs)
    adds, fails = (*map(Add, htlcs), SetFee(2**31)), (Fail(big, 2**15),) * count
    largest = replace(
        channel,
        ours=(replace(channel.ours[0], balances=balances, htlc_signatures=(bytes(64),) * count),) * 2,
        theirs=(replace(channel.theirs[0], balances=balances),) * 2,
        their_next_point=bytes(33),
        revoked_lock=channel.next_signers.exit_lock,
        their_secrets=((big, bytes(32)),) * 49,
        signed=fails,
        acked=fails,
        taken=adds,
        returned=adds,
        funding_inputs=((bytes(32), 2**31),) * MAX_FUNDING_INPUTS,
    )
    used = (MAX_INDEXES - 1,) * MAX_INDEXES, (bytes(32),) * 3 * MAX_INDEXES
    state = State(big, 1, (largest,) * OLD_MAX_CHANNELS, *used)
    assert validator.apply_steps(world.group, state, ()) == state
    assert (
        tag_of(validator.apply_steps, world.group, replace(state, channels=state.channels * 2), ())
        == Tag.LOG_STEP
    )
    listing = replace(world.certificate.acks[0], listed=(bytes(32),) * OLD_MAX_CHANNELS)
    certificate = replace(world.certificate, acks=(listing,) * 7)
    assert sizes.MAX_STATE_BYTES + validator.MAX_ENTRY_BYTES + len(encode(certificate)) < 995 * 1024


def test_a_wallet_that_pays_is_charged_all_that_its_state_can_take():
    """Only what enters a state is checked, so nothing that it already holds may outgrow its charge."""
    channel, big = World().open().channel, 2**62
    part, payment = (
        Part(bytes(32), big, 10**18, 2**31),
        Payment(bytes(32), bytes(32), 10**18, 10**18, 2**31, big),
    )
    empty, full = (len(encode(full_channel(channel, count))) for count in (0, 100))
    assert empty <= sizes.CHANNEL_BYTES and (full - empty) / 100 + len(encode(part)) <= sizes.HTLC_BYTES
    assert len(encode(((bytes(32), 2**31),) * MAX_FUNDING_INPUTS)) + 20 + 34 <= sizes.FUNDING_BYTES
    rest = State(
        big,
        2,
        used_indexes=(MAX_INDEXES - 1,) * MAX_INDEXES,
        payments=(Paying(payment, True, (), 10**18, bytes(32)),) * OLD_MAX_PAYMENTS,
        entered=(*((big, b""),) * MAX_AHEAD, (big, bytes(8 * MAX_ENTERED))),
        accepted=(Accepted(InvoiceLock(bytes(32), 10**18, bytes(129)), (part,), bytes(32)),)
        * sizes.MAX_ACCEPTED_PARTS,
    )
    assert len(encode(rest)) + 4_096 + sizes.MAX_CHARGED_BYTES <= sizes.MAX_STATE_BYTES


def test_an_oversized_entry_is_refused():
    world = World().open()
    take = world.take()
    padded = replace(take, offered=replace(take.offered, htlc_signatures=(bytes(64),) * 2 * MAX_HTLCS))
    assert tag_of(world.apply, *[padded] * 10) == Tag.COMMITMENT
    assert tag_of(world.apply, *[padded] * 50) == Tag.LOG_STEP
