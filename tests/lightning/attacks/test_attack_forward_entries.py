"""The host and both peers try, by entries alone, to make us pay for a forward that brings nothing in."""

import pytest
from msgspec.structs import replace
from worlds.channel_log import tag_of
from worlds.forwarding_log import World

from lightning.log import queries
from lightning.log.state import Add, Fail, Settle
from lightning.log.steps import FactKind, Preimage, StartForward, Unforward
from lightning.log.tags import Tag


@pytest.fixture
def world():
    return World().open_both()


def starting(world, htlc):
    return StartForward(world.forward_of(htlc))


def failing(world, *before):
    return tag_of(world.apply, *before, world.up().signing(Fail(0, 0)))


def test_a_refused_forward_reaches_no_commitment_and_leaves_the_next_channel_alone(world):
    untouched, refused, other = world.down().channel, world.start(), world.start()
    add = world.adding(refused)
    for verdicts in ((), ((),), (world.verdicts(refused)[:1] * 3,), (world.verdicts(other),)):
        assert tag_of(world.apply, replace(world.signing(add), verdicts=verdicts)) == Tag.LOG_VERDICTS
    for disguised in (Add(add.htlc), Add(add.htlc, refused.id), replace(add, payment=refused.id)):
        assert tag_of(world.apply, world.signing(disguised)) == Tag.PAYMENT_APPROVED
    world.peer.sent.append(add)
    assert tag_of(world.take) == Tag.PAYMENT_APPROVED
    world.up().update(Fail(0, 0), Fail(1, 0), before=(Unforward(refused.id), Unforward(other.id)))
    world.exchange()
    assert world.down().channel is untouched and not world.state.forwards and world.gain_msat == 0


def test_verdicts_add_one_htlc_and_end_with_their_forward(world):
    forward = world.start(htlc := world.incoming())
    kept = world.signing(world.adding(forward))
    twice = world.signing(world.adding(forward), world.adding(forward, nth=1))
    for steps in ((twice,), (Unforward(forward.id), kept), (kept, Unforward(forward.id))):
        assert tag_of(world.apply, *steps) == Tag.HTLC_ONE_USE
    world.commit(Unforward(forward.id))
    again = world.signing(world.adding(world.start(htlc)))
    assert tag_of(world.apply, replace(again, verdicts=kept.verdicts)) == Tag.LOG_VERDICTS
    assert tag_of(world.apply, again) is None


def test_a_rival_of_unforward_gets_no_commitment_of_ours_with_the_htlc(world):
    sign = world.signing(world.adding(world.start()))
    world.peer.hear_commitment(sign.updates)
    revoked, offered = world.peer.revoke(), world.offered()
    for before, tag in (((sign, revoked), Tag.PREVIOUS_REVOKED), ((sign,), Tag.COMMITMENT)):
        assert tag_of(world.members[0].presign, None, None, before, offered, ()) == tag


def test_only_an_irrevocable_htlc_without_a_use_is_forwarded(world):
    htlc = world.incoming(is_irrevocable=False)
    for advance in (world.commit, world.receive, world.update):
        advance()
        assert tag_of(world.apply, starting(world, htlc)) == Tag.HTLC_ONE_USE
    world.exchange()
    assert tag_of(world.apply, starting(world, htlc)) is None
    for first in (starting(world, htlc), world.signing(Fail(0, 0))):
        assert tag_of(world.apply, first, starting(world, htlc)) == Tag.HTLC_ONE_USE


@pytest.mark.parametrize("side", [World.up, World.down])
def test_nothing_is_forwarded_once_members_may_have_closed_either_channel(world, side):
    forward, htlc = world.start(), world.incoming()
    world.exit_openings(side(world).channel.ours[-1], (0, 1))
    world.receive()
    assert tag_of(world.apply, starting(world, htlc)) == Tag.NOT_CLOSED
    assert tag_of(world.apply, world.signing(world.adding(forward))) == Tag.NOT_CLOSED
    assert not world.apply(Unforward(forward.id)).forwards


def test_a_forward_with_the_hash_of_our_invoice_does_not_pay_it(world):
    invoice = world.invoice()
    htlc = world.incoming(payment_hash=invoice.payment_hash)
    accept = world.accepting(invoice, htlc.id)
    assert tag_of(world.apply, accept) is None
    assert tag_of(world.apply, accept, starting(world, htlc)) == Tag.HTLC_ONE_USE
    assert tag_of(world.apply, starting(world, htlc), accept) == Tag.HTLC_ONE_USE
    world.forward(htlc)
    for step in (accept, world.down().accepting(invoice, 0)):
        assert tag_of(world.apply, step) == Tag.HTLC_ONE_USE
    assert not world.state.accepted


def test_the_incoming_htlc_is_failed_only_when_ours_is_seen_gone(world):
    forward = world.start()
    gone = world.down().seen_htlc(FactKind.HTLC_GONE)
    stages = (world.commit, lambda: world.update(world.adding(forward)), world.exchange, world.peer_fails)
    for advance in (*stages, world.receive, world.update):
        advance()
        assert (failing(world), failing(world, gone)) == (Tag.HTLC_FAIL, Tag.LOG_STEP)
        world.down()
    world.exchange()
    assert (failing(world), failing(world, gone)) == (Tag.HTLC_FAIL, None)


def test_the_incoming_htlc_is_not_failed_after_the_peer_may_have_taken_ours_on_chain(world):
    world.forward()
    world.commit(world.seen(FactKind.CLOSED))
    claimed, gone = world.seen_htlc(FactKind.HTLC_CLAIMED), world.seen_htlc(FactKind.HTLC_GONE)
    resolved = world.seen(FactKind.RESOLVED)
    assert failing(world) == failing(world, claimed) == failing(world, resolved) == Tag.HTLC_FAIL
    assert (failing(world, claimed, gone), failing(world, gone)) == (Tag.LOG_STEP, None)


def test_a_preimage_in_the_log_forbids_the_fail_also_after_a_restart(world):
    forward = world.forward()
    world.commit(Preimage(world.preimages[forward.payment_hash]))
    world.peer_fails()
    world.exchange()
    world.see_failures()
    for member in world.members:
        member.restart()
        assert tag_of(member.acknowledge, world.entry(world.up().signing(Fail(0, 0)))) == Tag.HTLC_FAIL
    assert queries.settles_due(world.state, world.channel) == (Settle(0),)
