# tier: quick
"""Attacks 13 to 15, 17, 18 and 21: get the preimage of our invoice, and do not pay it."""

import pytest
from msgspec.structs import replace
from worlds import channel_log
from worlds.channel_log import tag_of
from worlds.paying_log import EXPIRY, MSAT, World

from frost.locks import opening
from lightning.log import capacity, exchange, receiving
from lightning.log.state import Fail, Settle
from lightning.log.steps import FactKind, Upgrade
from lightning.log.tags import Tag
from lightning.log.updates import live_balances
from lightning.preimages import hash_of, invoice_label, unlock_preimage

DUST_MSAT, LAST_TIP = 2_999_999, EXPIRY - 36 - 12 * 2


def hostile():
    return World(2, 3, hostile={0}).open()


def preimage(world, invoice, tip=100, *, is_unspent=True):
    """Return the preimage, from the openings of the hostile member and of one that follows the rules."""
    accepted, key = world.state.accepted_for(invoice.payment_hash), world.group.key
    receiving.check_in_time(world.group, world.state, accepted, tip, lambda _: is_unspent)
    label = invoice_label(key, invoice.payment_hash, invoice.msat)
    openings = {member.index: opening(member.share, invoice.lock, label) for member in world.members[:2]}
    found = unlock_preimage(2, key, invoice, openings)
    assert hash_of(found) == invoice.payment_hash
    return found


def accepted(world):
    invoice = world.invoice()
    world.commit(world.be_offered(invoice))
    return invoice


def accept_an_htlc_that_the_peers_commitment_lacks():
    world = hostile()
    invoice = world.invoice()
    world.peer.add(payment_hash=invoice.payment_hash)
    world.receive()
    world.commit(world.accepting(invoice, 0))
    assert preimage(world, invoice) and not world.channel.theirs[0].balances.htlcs


def accept_an_htlc_before_the_peer_revokes_its_commitment_without_it():
    world = hostile()
    invoice = world.invoice()
    world.peer.add(payment_hash=invoice.payment_hash)
    world.receive()
    world.update()
    world.commit(world.accepting(invoice, 0))
    assert preimage(world, invoice) and not world.channel.theirs[0].balances.htlcs


def accept_an_htlc_that_is_being_failed():
    world = hostile()
    step = world.be_offered(world.invoice())
    world.commit(world.signing(Fail(0, 0)), step)
    assert preimage(world, step.invoice) and not world.channel.theirs[-1].balances.htlcs


def accept_our_own_htlc_with_the_invoices_hash():
    world = hostile()
    invoice = world.invoice()
    world.pay(world.payment(payment_hash=invoice.payment_hash))
    world.commit(world.accepting(invoice, 0))
    assert preimage(world, invoice)


def accept_an_htlc_that_a_commitment_from_version_1_may_lack():
    world = channel_log.World(2, 3, hostile={0}).open()
    world.__class__ = World
    step = world.be_offered(world.invoice())
    world.lower_rules(1)
    world.commit(Upgrade(4))
    world.commit(step)
    assert preimage(world, step.invoice)


def count_one_htlc_twice():
    world = hostile()
    step = world.be_offered(world.invoice(2 * MSAT), MSAT)
    world.commit(replace(step, htlcs=step.htlcs * 2))
    assert preimage(world, step.invoice)


def accept_too_few_parts():
    world = hostile()
    step = world.be_offered(world.invoice(2 * MSAT), MSAT, MSAT - 1)
    world.commit(step)
    assert preimage(world, step.invoice)


def accept_an_htlc_of_another_hash():
    world = hostile()
    invoice = world.invoice()
    world.commit(replace(world.be_offered(world.invoice()), invoice=invoice))
    assert preimage(world, invoice)


def name_a_smaller_amount_for_the_lock():
    world = hostile()
    world.commit(world.be_offered(replace(world.invoice(2 * MSAT), msat=MSAT)))


def fail_one_part_afterwards():
    world = hostile()
    step = world.be_offered(world.invoice(2 * MSAT), MSAT, MSAT)
    world.commit(step)
    assert preimage(world, step.invoice)
    for member in world.members:
        member.restart()
    world.update(Settle(0), Fail(1, 0))
    assert world.channel.theirs[-1].balances.ours_msat == 200_000_000 + MSAT


def hide_a_fail_in_our_commitment_and_accept_the_htlc():
    """The members pre-sign a commitment on top of a `sign` that is never certified, and exit with it."""
    world = hostile()
    step, sign = world.be_offered(world.invoice()), world.signing(Fail(0, 0))
    world.peer.hear_commitment(sign.updates)
    before = sign, world.peer.revoke()
    take = world.take(before=before)
    rival, hidden = world.entry(*before, take), world.apply(*before, take).channels[0]
    openings = world.exit_openings(hidden.ours[-1], (0, 1), shown=rival)
    world.commit(step)
    assert preimage(world, step.invoice) and not hidden.ours[-1].balances.htlcs
    assert world.exit_tx(hidden.ours[-1], openings, hidden)


def accept_in_a_closed_channel():
    world = hostile()
    world.commit(world.be_offered(world.invoice()))
    step = world.be_offered(world.invoice())
    world.commit(world.seen(FactKind.CLOSED), step)


def get_the_preimage_when_the_htlc_is_about_to_expire():
    world = hostile()
    invoice = accepted(world)
    assert preimage(world, invoice, LAST_TIP) and preimage(world, invoice, LAST_TIP + 1)


def get_the_preimage_when_the_funding_coin_is_spent():
    world = hostile()
    assert preimage(world, accepted(world), is_unspent=False)


def get_the_preimage_when_the_channel_of_one_part_closed_long_ago():
    world = hostile()
    invoice, first = world.invoice(2 * MSAT), world.link
    one = world.be_offered(invoice, 2 * MSAT - 1)
    other = world.open(book=1).be_offered(invoice, 1)
    world.use(first)
    world.commit(replace(one, htlcs=one.htlcs + other.htlcs), world.seen(FactKind.CLOSED))
    world.commit(world.seen(FactKind.RESOLVED))
    assert preimage(world, invoice)


def pay_in_dust():
    world = hostile()
    step = world.be_offered(world.invoice(17 * DUST_MSAT), *[DUST_MSAT] * 17)
    world.commit(step)
    assert preimage(world, step.invoice)


def nothing(*_):
    return None


def any_htlcs(channel, htlc_ids):
    found = {htlc.id: htlc for each in live_balances(channel) for htlc in each.htlcs}
    return [found[htlc_id] for htlc_id in htlc_ids]


def any_channel(state, channel_id):
    return state.channel(channel_id)


ANY_HTLC = Tag.HTLC_ONE_USE, receiving, "acceptable", any_htlcs
ANY_TIME = Tag.HTLC_IN_TIME, receiving, "check_in_time", nothing
ATTACKS = [
    (accept_an_htlc_that_the_peers_commitment_lacks, *ANY_HTLC),
    (accept_an_htlc_before_the_peer_revokes_its_commitment_without_it, *ANY_HTLC),
    (accept_an_htlc_that_is_being_failed, *ANY_HTLC),
    (accept_our_own_htlc_with_the_invoices_hash, *ANY_HTLC),
    (accept_an_htlc_that_a_commitment_from_version_1_may_lack, *ANY_HTLC),
    (count_one_htlc_twice, Tag.HTLC_ONE_USE, receiving, "check_distinct", nothing),
    (accept_too_few_parts, Tag.PREIMAGE_PAID, receiving, "check_paid", nothing),
    (accept_an_htlc_of_another_hash, Tag.PREIMAGE_PAID, receiving, "check_paid", nothing),
    (name_a_smaller_amount_for_the_lock, Tag.PREIMAGE_PAID, receiving, "check_invoice_lock", nothing),
    (fail_one_part_afterwards, Tag.HTLC_FAIL, receiving, "check_removals", nothing),
    (
        hide_a_fail_in_our_commitment_and_accept_the_htlc,
        Tag.PREVIOUS_REVOKED,
        exchange,
        "check_sign_certified",
        nothing,
    ),
    (accept_in_a_closed_channel, Tag.ACTIVE_UTXO, receiving, "active_channel", any_channel),
    (get_the_preimage_when_the_htlc_is_about_to_expire, *ANY_TIME),
    (get_the_preimage_when_the_funding_coin_is_spent, *ANY_TIME),
    (get_the_preimage_when_the_channel_of_one_part_closed_long_ago, *ANY_TIME),
    (pay_in_dust, Tag.DUST, capacity, "check_dust", nothing),
]


@pytest.mark.parametrize(("attack", "tag"), [row[:2] for row in ATTACKS])
def test_the_attack_is_refused(attack, tag):
    assert tag_of(attack) == tag


@pytest.mark.parametrize(("attack", "module", "rule", "weakened"), [(row[0], *row[2:]) for row in ATTACKS])
def test_the_attack_succeeds_without_its_rule(monkeypatch, attack, module, rule, weakened):
    monkeypatch.setattr(module, rule, weakened)
    attack()


def test_the_last_block_in_time_still_opens_the_preimage():
    world = hostile()
    assert preimage(world, accepted(world), LAST_TIP)


def test_an_htlc_is_accepted_once_and_settled_only_then():
    world = hostile()
    step = world.be_offered(world.invoice())
    assert tag_of(world.apply, world.signing(Settle(0))) == Tag.PREIMAGE_PAID
    assert tag_of(world.apply, step, step) == Tag.HTLC_ONE_USE
    assert tag_of(world.apply, step, world.signing(Settle(0), Settle(0))) == Tag.HTLC_ONE_USE


def test_dust_beyond_the_cap_is_taken_and_failed_and_blocks_no_settle():
    world = hostile()
    small = world.be_offered(world.invoice(16 * DUST_MSAT), *[DUST_MSAT] * 16)
    world.commit(small)
    beyond = world.be_offered(world.invoice(DUST_MSAT))
    large = world.be_offered(world.invoice())
    assert tag_of(world.apply, beyond) == Tag.DUST
    world.update(*map(Settle, range(16)), Fail(16, 0), Settle(17), before=(large,))
    world.exchange()
    assert world.channel.ours[0].balances.ours_msat == 200_000_000 + 16 * DUST_MSAT + MSAT
