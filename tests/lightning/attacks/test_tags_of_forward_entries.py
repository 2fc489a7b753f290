"""For each rule of the log about forwards, a hostile host that only this rule stops. It gets any verdict it wants."""

from msgspec.structs import replace
from worlds.forwarding_log import World
from worlds.nested import fresh
from worlds.removed_rules import Attack, check_only_its_rule_stops, each_of

from lightning.log import queries
from lightning.log.state import MAX_FORWARDS, Fail, Settle
from lightning.log.steps import FactKind, StartForward, Unforward
from lightning.log.tags import Tag


def wallet():
    return World(2, 3).open_both()


def sending(world, htlc, **changes):
    """Return the attack that gets our HTLC for a new forward into the next peer's commitment."""

    def strike():
        signing(world, world.signing(world.adding(world.start(htlc, **changes))))()

    return strike


def signing(world, sign):
    def strike():
        assert sign.updates[0].htlc in world.apply(sign).channel(sign.channel).theirs[-1].balances.htlcs

    return strike


def send_more_than_comes_in():
    world = wallet()
    return sending(world, htlc := world.incoming(), msat=htlc.msat + 1)


def send_under_a_hash_that_claims_nothing():
    world = wallet()
    return sending(world, world.incoming(), payment_hash=fresh())


def add_more_than_was_judged():
    world = wallet()
    return signing(world, world.signing(world.adding(world.start(), msat=100_000_000)))


def take_ours_after_the_incoming_one_has_expired():
    world = wallet()
    return sending(world, htlc := world.incoming(), expiry=htlc.expiry + 1)


def open_more_forwards_than_one_coin_can_time_out():
    world = wallet()
    *first, last = world.many_incoming(MAX_FORWARDS + 1)
    world.commit(*(StartForward(world.forward_of(htlc)) for htlc in first))
    return sending(world, last)


def forward_one_htlc_twice():
    world = wallet()
    world.forward(htlc := world.incoming())
    return sending(world, htlc)


def use_verdicts_twice():
    world = wallet()
    return signing(world, world.signing(world.adding(world.forward())))


def use_verdicts_after_unforward():
    world = wallet()
    forward = world.start()
    kept = signing(world, world.signing(world.adding(forward)))
    world.commit(Unforward(forward.id))

    def strike():
        world.commit(StartForward(forward))
        kept()

    return strike


def add_a_forward_that_only_the_hostile_member_approves():
    world = wallet()
    sign = world.signing(world.adding(world.start()))
    return signing(world, replace(sign, verdicts=(sign.verdicts[0][:1],)))


def keep_verdicts_until_the_incoming_channel_is_closed():
    world = wallet()
    sign = world.signing(world.adding(world.start()))
    world.commit(world.up().seen(FactKind.CLOSED))
    return signing(world, sign)


def fail_upstream_and_take_ours():
    world = wallet()
    forward = world.forward()

    def strike():
        world.up().update(Fail(0, 0))
        world.exchange()
        world.down().peer_settles(forward)
        world.exchange()
        assert world.gain_msat == -forward.msat

    return strike


def sign_a_settle_that_we_can_never_send():
    """An honest peer takes no such commitment, and the log no other, so the channel would have to close."""
    world = wallet()
    world.forward()

    def strike():
        world.up().update(Settle(0))
        assert not queries.may_sign(world.channel) and not queries.known_preimages(world.state)

    return strike


ATTACKS = [
    Attack(Tag.ROUTING_BALANCED, send_more_than_comes_in),
    Attack(Tag.ROUTING_BALANCED, send_under_a_hash_that_claims_nothing),
    Attack(Tag.ROUTING_BALANCED, add_more_than_was_judged),
    Attack(Tag.ROUTING_CLTV_DELTA, take_ours_after_the_incoming_one_has_expired),
    Attack(Tag.ROUTING_CLTV_DELTA, open_more_forwards_than_one_coin_can_time_out),
    Attack(Tag.ROUTING_DELTAS_ONLY_HTLC, sign_a_settle_that_we_can_never_send),
    Attack(Tag.HTLC_ONE_USE, forward_one_htlc_twice),
    Attack(Tag.HTLC_ONE_USE, use_verdicts_twice),
    Attack(Tag.ONCE, use_verdicts_after_unforward),
    Attack(Tag.LOG_VERDICTS, add_a_forward_that_only_the_hostile_member_approves),
    Attack(Tag.ACTIVE_UTXO, keep_verdicts_until_the_incoming_channel_is_closed),
    Attack(Tag.HTLC_FAIL, fail_upstream_and_take_ours),
]


@each_of(ATTACKS)
def test_only_its_rule_about_forwards_stops_the_entry(attack):
    check_only_its_rule_stops(attack)
