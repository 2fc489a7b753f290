"""The fact that a failed HTLC needs before it is free."""

from worlds.channel_log import tag_of
from worlds.paying_log import World
from worlds.removed_rules import Attack, check_only_its_rule_stops, each_of

from lightning.log import failing, queries, upgrading
from lightning.log.steps import FactKind, Sign, Upgrade
from lightning.log.tags import Tag


def before_revocation(**terms):
    """Return a world and a payment whose HTLC only the peer's older commitment still has."""
    world = World().open(we_fund=True)
    payment = world.pay(world.payment(**terms))
    world.peer_fails()
    world.receive()
    world.update()
    return world, payment


def gone_while_live():
    world, _ = before_revocation()
    return lambda: world.commit(world.seen_htlc(FactKind.HTLC_GONE))


def retry_before_the_fact():
    world, payment = before_revocation()
    revoked = world.peer.revoke()
    return lambda: world.commit(revoked, Sign(world.channel.id, (world.add(payment),)))


def end_before_the_fact():
    world, payment = before_revocation()
    revoked = world.peer.revoke()
    return lambda: world.commit(revoked, queries.end_of(world.state.paying(payment.id)))


def revoked_beside_the_upgrade():
    world, payment = before_revocation()
    world.lower_rules(3)
    revoked = world.peer.revoke()

    def strike():
        world.commit(revoked, Upgrade(4))
        assert world.state.rules == 4 and not world.state.paying(payment.id).parts

    return strike


def always(module, name, result):
    return lambda patch: patch.setattr(module, name, lambda *_: result)


@each_of(
    [
        Attack(Tag.LOG_STEP, gone_while_live, always(failing, "is_failed", True)),
        Attack(Tag.PAYMENT_APPROVED, retry_before_the_fact, always(failing, "needs_fact", False)),
        Attack(Tag.PAYMENT_ENDED, end_before_the_fact, always(failing, "needs_fact", False)),
        Attack(Tag.LOG_STEP, revoked_beside_the_upgrade, always(upgrading, "check_allowed", None)),
    ]
)
def test_only_its_rule_stops_the_attack(attack):
    check_only_its_rule_stops(attack)


def test_the_fact_frees_a_failed_htlc_once():
    world, payment = before_revocation()
    world.commit(world.peer.revoke())
    assert tag_of(world.apply, world.seen_htlc(FactKind.HTLC_CLAIMED)) == Tag.LOG_STEP
    gone = world.seen_htlc(FactKind.HTLC_GONE)
    world.update(world.add(payment), before=(gone,))
    assert tag_of(world.apply, gone) == Tag.LOG_STEP


def test_dust_is_freed_by_the_revocation():
    world, payment = before_revocation(msat=2_999_999)
    world.commit(world.peer.revoke())
    assert not world.end(payment).sent_msat


def test_a_part_without_its_fact_counts_as_sent_when_its_channel_is_resolved():
    world, payment = before_revocation()
    world.commit(world.peer.revoke(), world.seen(FactKind.CLOSED), world.seen(FactKind.RESOLVED))
    assert world.end(payment).sent_msat == payment.msat
