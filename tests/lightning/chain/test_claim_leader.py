"""A coordinator gets every honest claim signed, whatever one member does."""

from collections import Counter
from itertools import count

import pytest
from msgspec.structs import replace
from worlds.channel_chain import PEER_SCRIPT, Parties, Watchers
from worlds.nested import fresh

from cluster.features.channels.protocol.members.claims import (
    MAX_ATTEMPTS,
    REPLY_WAIT_MS,
    REPORT_LIFE_MS,
    ClaimLeader,
)
from cluster.features.channels.protocol.members.orders import Done, Publish, Refused
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces, ClaimParts, Nonces
from lightning.bolt3.tx import Output
from lightning.claims import ClaimTx
from lightning.views import Claim, ClaimKind


@pytest.fixture(scope="module", params=[(2, 3), (3, 4)], ids=str)
def parties(request):
    return Parties(*request.param)


@pytest.fixture
def world(parties, tmp_path):
    world = Watchers(parties, tmp_path)
    world.feerate = 2_500
    world.mine(parties.commitment(world.fund(), is_ours=False))
    return world


def only(kind, change):
    return lambda reply: change(reply) if isinstance(reply, kind) else reply


def redirected(parts):
    built = ClaimTx.read(parts.built)
    return replace(parts, built=replace(built, output=Output(built.output.sats, PEER_SCRIPT)).to_bytes())


LIES = {
    "silence": lambda reply: None,
    "refusal": lambda reply: Refused("no", "no"),
    "another reply": lambda reply: Done(),
    "a bad nonce": only(Nonces, lambda reply: Nonces((b"\xff" * 66,))),
    "too many nonces": only(Nonces, lambda reply: Nonces(reply.nonces * 2)),
    "no part": only(ClaimParts, lambda reply: None),
    "a bad part": only(ClaimParts, lambda reply: replace(reply, psigs=(b"\x01" * 32,))),
    "too many parts": only(ClaimParts, lambda reply: replace(reply, psigs=reply.psigs * 2)),
    "no transaction": only(ClaimParts, lambda reply: replace(reply, built=b"junk")),
    "another transaction": only(ClaimParts, redirected),
}


@pytest.mark.parametrize("lie", LIES)
def test_other_signers_take_over_from_one_that_lies(world, lie):
    published = []

    def answers(member, order, reply):
        if isinstance(order, Publish):
            published.append(reply)
        return reply if member else LIES[lie](reply)

    world.lead(20, answers=answers)
    assert set(published) == {Done()}
    [claim] = world.broadcast(1)
    assert claim.outputs[0].script == world.parties.wallet_script


@pytest.mark.parametrize("fee_sats", [200, 10**6])
def test_a_liars_claims_starve_nobody(world, fee_sats):
    [honest] = world.report().claims
    invented = [Claim(bytes([n]) * 32, ClaimKind.JUSTICE, bytes(32), 500) for n in range(100, 195)]
    asked = []

    def answers(member, order, reply):
        asked.append(order)
        return reply

    def says(member, claims):
        return claims if member else [*invented, replace(honest, fee_sats=fee_sats)]

    world.leader.report(0, says(0, ()), 0)
    world.leader.report(1, (), 0)
    world.leader.report(2, (), 0)
    assert (
        len({batch.session_id for batch in world.leader.tick(0, iter(range(999)).__next__)}) == MAX_ATTEMPTS
    )
    world.lead(2, says=says, answers=answers)
    world.mine(empty=1)
    world.lead(6, says=says, answers=answers)
    assert world.broadcast(1)[0].fee_sats() == honest.fee_sats


def test_invented_claims_cost_few_orders_and_take_no_turn_of_an_honest_member(parties):
    leader, sessions, asked = ClaimLeader(parties.key), count(), Counter()
    honest = [Claim(bytes([n]) * 32, ClaimKind.JUSTICE, bytes(32), 500) for n in range(96)]
    for now_ms in range(0, 120_000, 1_000):
        invented = [Claim(fresh(), ClaimKind.JUSTICE, bytes(32), 0) for _ in range(90)]
        leader.report(0, [*(replace(claim, fee_sats=0) for claim in honest[:6]), *invented], now_ms)
        for member in range(1, parties.key.n):
            leader.report(member, honest * (member == 1), now_ms)
        while batches := leader.tick(now_ms, sessions.__next__):
            for batch in batches:
                leader.receive(batch.member, batch.session_id, [Refused("no", "no")])
            asked.update({batch.session_id: batch.orders[0].claim for batch in batches}.values())
    assert sum(asked[claim] for claim in asked if not claim.fee_sats) <= 64 + 2 * 120
    assert min(asked[claim] for claim in honest) >= 2


def test_slow_signers_get_more_time_and_a_member_that_is_gone_is_not_asked(parties):
    leader, claim = ClaimLeader(parties.key), Claim(bytes(32), ClaimKind.DELAYED, bytes(32), 500)
    leader.report(0, [claim], 0)
    assert (leader.tick(0, bytes), leader.due_ms(0)) == ([], None)
    now_ms, waits, awake = REPORT_LIFE_MS + 1, [], tuple(range(1, parties.key.n))
    for _ in range(6):
        for member in awake:
            leader.report(member, [claim] * (member == 1), now_ms)
        if batches := leader.tick(now_ms, lambda: b"session"):
            assert {batch.orders for batch in batches} == {(AskClaimNonces(claim, awake),)}
            assert not leader.receive(1, b"another", [Done()])
            waits.append(leader.due_ms(now_ms) - now_ms)
        now_ms = leader.due_ms(now_ms)
    assert waits == [REPLY_WAIT_MS, 2 * REPLY_WAIT_MS, 4 * REPLY_WAIT_MS]
