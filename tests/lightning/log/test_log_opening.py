"""The steps that start a channel, and the facts that move it from stage to stage."""

import pytest
from msgspec.structs import replace
from worlds.channel_log import BOUNDS, LND_LIMITS, OUR_LIMITS, SATS, World, book_of, tag_of
from worlds.nested import fresh

from lightning.bolt3.tx import Input, Tx
from lightning.book import BOOK_TAG, Purpose
from lightning.log import opening, validator
from lightning.log.state import Add, SetFee, Stage, State
from lightning.log.steps import Drop, Entry, FactKind, NamedSigners, Rename, Sign
from lightning.log.tags import Tag
from lightning.terms import Htlc

NO_POINT = b"\x02" + bytes(32)


def proposed(**changes):
    world = World()
    world.commit(world.propose(**changes))
    return world


@pytest.mark.parametrize("we_fund", [True, False])
def test_either_side_opens(we_fund):
    world = World().open(we_fund=we_fund, funded=False)
    channel = world.channel
    assert (channel.stage, len(channel.funding_inputs)) == (Stage.FUNDING, we_fund)
    assert channel.ours[0].balances == channel.theirs[0].balances == world.peer.balances(0, 0)
    assert world.secret(channel.ours[0]) is None
    world.commit(world.seen(FactKind.FUNDED))
    assert (world.channel.stage, world.channel.funding_inputs) == (Stage.FUNDED, ())


def test_an_entry_follows_the_certified_one():
    world = World()
    first = world.certificate
    world.commit()
    for entry, tag in (
        (Entry(4, world.certificate), Tag.LOG_ORDER),
        (Entry(3, first), Tag.LOG_CERTIFICATE),
        (Entry(3, None), Tag.LOG_CERTIFICATE),
    ):
        assert tag_of(validator.apply, world.group, world.state, entry) == tag
    assert (
        tag_of(validator.apply, world.group, State(rules=validator.RULES + 1), Entry(1, None))
        == Tag.LOG_ORDER
    )


@pytest.mark.parametrize(
    ("changes", "tag"),
    [
        ({"last_height": 1}, Tag.LOG_VERDICTS),
        ({"we_fund": True, "push_msat": 1}, Tag.NO_PUSH),
        ({"push_msat": SATS * 1000 + 1}, Tag.INITIAL_VALUE),
        ({"push_msat": (SATS - 3_079) * 1000}, Tag.INITIAL_VALUE),
        ({"we_fund": True, "sats": 3_500}, Tag.INITIAL_VALUE),
        ({"feerate": 252}, Tag.FEE_RANGE),
        ({"feerate": 2_501}, Tag.FEE_RANGE),
        ({"limits": replace(OUR_LIMITS, dust_sats=353)}, Tag.DUST),
        ({"limits": replace(OUR_LIMITS, delay=0)}, Tag.DELAY),
        ({"limits": replace(OUR_LIMITS, max_htlcs=31)}, Tag.TERMS),
        ({"last_height": 2, "feerate": 253}, None),
        ({"push_msat": (SATS - 3_080) * 1000}, None),
    ],
)
def test_a_proposal_is_judged_even_with_verdicts(changes, tag):
    world = World()
    assert tag_of(world.apply, world.propose(**changes)) == tag


def test_a_proposal_needs_verdicts_on_itself_and_a_signed_book():
    world = World()
    step = world.propose()
    assert tag_of(world.apply, replace(step, proposal=replace(step.proposal, sats=1))) == Tag.LOG_VERDICTS
    forged = replace(step.proposal, book=replace(step.proposal.book, root=fresh()))
    assert tag_of(world.apply, replace(step, proposal=forged, verdicts=world.verdicts(forged))) == BOOK_TAG


def test_the_rules_limit_the_number_of_channels():
    world = proposed()
    full = State(channels=world.state.channels * 128)
    opening.check_proposal(world.group, replace(full, channels=full.channels[1:]), world.proposal)
    assert tag_of(opening.check_proposal, world.group, full, world.proposal) == Tag.LOG_STEP


def test_signers_are_t_members_with_the_next_exit_lock_of_the_book():
    world = proposed()
    lock = world.book.proven(Purpose.EXIT, 1)
    for named, tag in (
        (NamedSigners((0, 1), lock), Tag.SIGNERS),
        (NamedSigners((0, 1, 1), lock), Tag.SIGNERS),
        (NamedSigners((0, 2, 1), lock), Tag.SIGNERS),
        (NamedSigners((0, 1, 4), lock), Tag.SIGNERS),
        (world.named(0), Tag.SIGNERS),
        (world.named(2), Tag.SIGNERS),
        (NamedSigners((0, 1, 2), world.book.proven(Purpose.SECRET, 1)), BOOK_TAG),
        (NamedSigners((0, 1, 2), book_of(world.group, 1).proven(Purpose.EXIT, 1)), BOOK_TAG),
        (NamedSigners((0, 1, 2, 3), lock), None),
    ):
        assert tag_of(world.apply, Rename(world.channel.id, named)) == tag


@pytest.mark.parametrize(
    ("changes", "tag"),
    [
        ({"delay": 2_016}, None),
        ({"delay": 2_017}, Tag.DELAY),
        ({"delay": 0}, Tag.DELAY),
        ({"dust_sats": 353}, Tag.DUST),
        ({"dust_sats": 1_062}, None),
        ({"dust_sats": 1_063}, Tag.DUST),
        ({"reserve_sats": BOUNDS.max_reserve_sats + 1}, Tag.TERMS),
    ],
)
def test_the_peers_limits_lie_within_the_bounds(changes, tag):
    world = proposed(peer_limits=replace(LND_LIMITS, **changes))
    assert tag_of(world.apply, world.peer.fund()) == tag


@pytest.mark.parametrize(("bound", "delay"), [(143, 144), (5_000, 2_017)])
def test_a_bound_can_only_shorten_the_delay(bound, delay):
    world = proposed(bounds=replace(BOUNDS, max_delay=bound), peer_limits=replace(LND_LIMITS, delay=delay))
    assert tag_of(world.apply, world.peer.fund()) == Tag.DELAY


@pytest.mark.parametrize("role", ["funding", "revocation", "payment", "delayed", "htlc"])
def test_the_peers_keys_are_points_and_none_of_ours(role):
    world = proposed()
    fund, ours = world.peer.fund(), world.peer.ours.keys.funding
    for key in (NO_POINT, bytes(33), ours, bytes([ours[0] ^ 1]) + ours[1:], world.group.key):
        theirs = replace(fund.theirs, keys=replace(fund.theirs.keys, **{role: key}))
        assert tag_of(world.apply, replace(fund, theirs=theirs)) == Tag.TERMS
        assert tag_of(world.apply, replace(fund, first_point=key)) == Tag.TERMS


def test_our_funding_transaction_creates_exactly_the_channels_coin():
    world = proposed(we_fund=True)
    fund = world.peer.fund()
    tx = Tx.parse(fund.unsigned_tx)
    short = replace(tx, outputs=(tx.outputs[0], replace(tx.outputs[1], sats=SATS - 1)))
    wide = replace(tx, inputs=tuple(Input(fresh(), 0, 0) for _ in range(101)))
    changes = [{"txid": fresh()}, {"vout": 0}, {"vout": 2}, {"unsigned_tx": b""}]
    changes += [{"txid": other.txid(), "unsigned_tx": other.to_bytes()} for other in (short, wide)]
    assert {tag_of(world.apply, replace(fund, **change)) for change in changes} == {Tag.FUNDING_OUTPUT}
    world = proposed()
    assert tag_of(world.apply, replace(world.peer.fund(), unsigned_tx=b"x")) == Tag.FUNDING_OUTPUT


def test_the_first_steps_come_in_the_order_of_the_messages():
    world = proposed()
    fund, sign = world.peer.fund(), Sign(world.channel.id)
    take = world.take(before=(fund,))
    for steps in ((sign,), (take,), (fund, fund), (fund, sign), (fund, take, world.seen(FactKind.FUNDED))):
        assert tag_of(world.apply, *steps) == Tag.LOG_STEP
    assert tag_of(world.apply, Sign(fresh())) == Tag.LOG_STEP
    world = proposed(we_fund=True)
    fund = world.peer.fund()
    assert tag_of(world.take, before=(fund,)) == Tag.LOG_STEP


def test_the_first_commitments_have_no_updates():
    world = proposed()
    fund, add = world.peer.fund(), Add(Htlc(False, 0, 1000, fresh(), 500, fresh()))
    take = world.take(before=(fund,))
    with_add = replace(take, offered=replace(take.offered, updates=(add,)))
    assert tag_of(world.apply, fund, with_add) == Tag.FIRST_NO_HTLCS
    assert tag_of(world.apply, fund, take, Sign(world.channel.id, (SetFee(300),))) == Tag.FIRST_NO_HTLCS


def test_a_channel_can_be_dropped_only_before_our_first_commitment():
    world = proposed(we_fund=True)
    world.commit(world.peer.fund(), Sign(world.channel.id))
    dropped = world.apply(Drop(world.channel.id))
    assert (dropped.channels, dropped.used_ids) == ((), world.state.used_ids)
    assert tag_of(world.apply, world.take(), Drop(world.channel.id)) == Tag.LOG_STEP


@pytest.mark.parametrize(
    ("facts", "tag"),
    [
        ("funded closed resolved", None),
        ("closed resolved", None),
        ("abandoned resolved", None),
        ("abandoned closed resolved", None),
        ("resolved", Tag.LOG_STEP),
        ("funded resolved", Tag.LOG_STEP),
        ("funded abandoned", Tag.LOG_STEP),
        ("abandoned funded", Tag.LOG_STEP),
        ("closed funded", Tag.LOG_STEP),
    ],
)
def test_no_stage_comes_back(facts, tag):
    world = World().open(funded=False)
    steps = [world.seen(FactKind(kind)) for kind in facts.split()]
    assert tag_of(world.apply, *steps) == tag
    assert tag or not world.apply(*steps).channels


def test_a_fact_needs_w_verdicts():
    world = World().open(funded=False)
    seen = world.seen(FactKind.FUNDED)
    assert tag_of(world.apply, replace(seen, verdicts=seen.verdicts[1:])) == Tag.LOG_VERDICTS


def test_an_abandoned_channel_keeps_its_exit():
    world = World().open(we_fund=True, funded=False)
    world.commit(world.seen(FactKind.ABANDONED))
    ours = world.channel.ours[0]
    assert world.exit_tx(ours, world.exit_openings(ours, (1, 2, 3)))
