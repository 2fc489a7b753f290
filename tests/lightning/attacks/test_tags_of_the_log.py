"""For each rule of the log, a hostile host that only this rule stops. The peer and member 0 help it."""

import pytest
from msgspec.structs import replace
from worlds.channel_log import LND_LIMITS, OUR_LIMITS, PEER_SCRIPT, SATS, HostileMember, World
from worlds.nested import fresh
from worlds.paying_log import MSAT
from worlds.paying_log import World as Paying
from worlds.removed_rules import check_only_its_rule_stops, each_of, whole

from lightning.bolt3 import commitment
from lightning.bolt3.tx import Tx
from lightning.log import commitments, mutual, sessions
from lightning.log.certificates import certificate_of
from lightning.log.state import Settle
from lightning.log.steps import Drop, FactKind, Rename, Seen, Sign
from lightning.log.tags import Tag
from lightning.terms import Balances
from tests.lightning.attacks import test_attack_fee_and_close as closes
from tests.lightning.attacks import test_attack_payments as payments
from tests.lightning.attacks import test_attack_preimages as preimages
from tests.lightning.attacks import test_attack_second_use as second_use


def hostile(kind=World):
    return kind(2, 3, hostile={0})


def fork_the_log():
    world = World(3, 4, hostile={0}).open()
    beneath = world.state, world.certificate
    world.commit(world.take(), by=(0, 1, 2), told=())
    first = world.certificate
    world.state, world.certificate = beneath
    world.commit(by=(0, 2, 3))
    assert world.certificate.height == first.height and world.certificate.state_hash != first.state_hash


def close_at_a_state_that_only_the_hostile_member_signed():
    world = hostile().open()
    stolen, entry = Balances(0, SATS * 1000, 2500), world.entry()
    channel = replace(world.channel, ours=(replace(world.channel.ours[0], balances=stolen),))
    world.state = replace(world.state, height=entry.height, channels=(channel,))
    acks = [world.members[0].acknowledge(entry, world.state)]
    world.certificate = certificate_of(world.group, entry, world.state, acks)
    world.tell(world.everyone)
    assert [output.script for output in world.close(paid=stolen).outputs] == [PEER_SCRIPT]


def call_a_channel_funded_with_the_hostile_members_verdict():
    world = hostile().open(funded=False)
    seen = world.seen(FactKind.FUNDED)
    world.commit(Seen(seen.fact, seen.verdicts[:1]))
    world.peer.add()
    world.receive()
    assert world.channel.ours[-1].balances.htlcs


def drop_a_funded_channel():
    world = hostile().open()
    channel = world.channel
    world.commit(Drop(channel.id))
    assert not any(member.promises.current(channel.id) for member in world.members[1:])


def let_the_peer_demand_our_whole_balance_as_reserve():
    world = hostile().open(we_fund=True, peer_limits=replace(LND_LIMITS, reserve_sats=SATS))
    assert world.channel.terms.theirs.limits.reserve_sats == SATS


def let_the_peer_delay_our_money_for_a_year():
    world = hostile().open(peer_limits=replace(LND_LIMITS, delay=52_560))
    assert world.channel.terms.theirs.limits.delay == 52_560


def fund_another_transaction_than_the_commitments_spend():
    world = hostile()
    world.commit(world.propose(we_fund=True))
    world.commit(step := world.peer.fund(fresh()), Sign(world.channel.id))
    world.commit(world.take())
    [spend] = sessions.our_commitment(world.channel, world.channel.ours[0]).tx.inputs
    assert spend.txid != Tx.parse(step.unsigned_tx).txid()


def name_a_used_exit_lock_again():
    world = hostile().open()
    world.commit(Rename(world.channel.id, world.named(0, (0, 2))))
    world.commit(world.take())
    revoked, newest = world.channel.ours
    assert world.secret(revoked) and world.exit_tx(revoked, world.exit_openings(newest, (0, 2)))


def add_an_htlc_when_the_book_is_nearly_used_up():
    world = hostile(Paying).open()
    for member in world.members:  # so that they certify the state that 256 commitments would leave
        member.__class__ = HostileMember
    named = replace(world.channel.next_signers, exit_lock=world.named(256).exit_lock.lock)
    world.certify(world.state.with_channel(replace(world.channel, next_signers=named)))
    payment = world.payment()
    after = world.apply(world.approval(payment), world.signing(world.add(payment)))
    assert after.channels[0].theirs[-1].balances.htlcs


def revoke_for_a_commitment_whose_htlc_we_cannot_claim():
    world = hostile().open()
    old = world.channel.ours[0]
    world.peer.add()
    world.commit(world.take(replace(world.offered(), htlc_signatures=(fresh() + fresh(),))))
    assert world.secret(old) and world.channel.ours[-1].balances.htlcs


def count_an_htlc_that_no_commitment_has():
    world = hostile(Paying)
    world.commit(world.propose(we_fund=True))
    payment = world.payment()
    world.commit(world.approval(payment), world.peer.fund(), Sign(world.channel.id, (world.add(payment),)))
    assert world.state.paying(payment.id).parts and not world.channel.theirs[0].balances.htlcs


def push_so_much_that_our_commitment_cannot_be_mined():
    world = hostile().open(push_msat=SATS * 1000)
    assert sessions.our_commitment(world.channel, world.channel.ours[0]).tx.fee_sats() <= 0


def make_our_exit_dearer_than_its_coins_by_many_htlcs():
    world = hostile().open()
    for _ in range(OUR_LIMITS.max_htlcs + 1):
        world.peer.add(1_000)
    world.receive()
    assert len(world.channel.ours[-1].balances.htlcs) == 31


def make_the_peer_close_by_adding_more_than_it_takes():
    world = hostile(Paying).open(peer_limits=replace(LND_LIMITS, in_flight_msat=MSAT - 1))
    world.pay()
    assert payments.signed_away_msat(world) == MSAT


def keep_a_commitment_by_revoking_with_a_false_secret():
    world = hostile().open()
    world.peer.add()
    world.receive()
    world.send()
    old = world.channel.theirs[0]
    world.commit(replace(world.peer.revoke(), secret=fresh()))
    [(_, secret)] = world.channel.their_secrets
    assert old not in world.channel.theirs and not commitments.is_secret_of(secret, old.point)


def get_a_commitment_whose_number_is_never_revoked():
    """Justice finds the peer's secret by the number in the mined commitment."""
    world = hostile().open()
    channel, nonces = (
        world.channel,
        [each.nonce(world.channel, (0, 1), ahead=False) for each in world.members[:2]],
    )
    sums = sessions.nonce_sums([nonce.pubnonce for nonce in nonces])
    session = sessions.their_session(world.group, channel, 2**40, (0, 1), sums, world.peer.cosigner.nonce())
    assert commitment.number_of(channel.terms, session.commitment.tx) == 2**40


def take_an_htlc_in_a_channel_of_zero_confirmations():
    world = hostile().open(funded=False)
    world.peer.add()
    world.receive()
    assert world.channel.ours[-1].balances.htlcs


def forward_an_htlc_at_our_cost():
    """No wallet forwards, so an HTLC that is no part of an approved payment is refused, whatever came in."""
    world = hostile(Paying).open()
    payment = world.payment()
    world.peer.add(payment_hash=payment.payment_hash)
    world.exchange()
    world.update(world.add(payment), before=(replace(world.approval(payment), verdicts=()),))
    world.exchange()
    world.peer.sent.append(Settle(0, world.preimages[payment.payment_hash]))
    world.exchange()
    assert payments.signed_away_msat(world) == MSAT


def revoke_for_a_commitment_that_we_cannot_publish():
    world = hostile().open()
    old = world.channel.ours[0]
    world.commit(replace(world.take(), presignature=fresh()))
    newest = world.channel.ours[-1]
    assert world.secret(old)
    with pytest.raises(ValueError):
        world.exit_tx(newest, world.exit_openings(newest, (1, 2)))


def get_the_secret_of_a_commitment_that_is_signed():
    world = hostile().open()
    old = world.channel.ours[0]
    assert world.exit_tx(old, world.exit_openings(old, (0, 1)))
    world.commit(world.take())
    world.members[2].release(world.channel, old)
    assert world.secret(old, (0, 2))


def exit_with_a_first_commitment_that_is_not_certified():
    world = hostile()
    world.commit(world.propose())
    world.commit(world.peer.fund())
    take = world.take()
    rival, entry = world.apply(take).channels[0].ours[0], world.entry(take)
    world.members[1].open_exit(world.channel, shown=entry)
    assert world.exit_tx(rival, world.exit_openings(rival, (0, 1), entry))
    world.commit(Rename(world.channel.id, world.named()))
    world.commit(world.take(), Sign(world.channel.id), world.seen(FactKind.FUNDED))
    world.commit(world.take())
    assert world.secret(rival)


def end_all_updates_by_a_close_that_nodes_do_not_relay():
    world = hostile().open()
    channel, member = world.channel, world.members[1]
    sums = sessions.nonce_sums(
        [each.nonce(channel, (0, 1), ahead=False).pubnonce for each in world.members[:2]]
    )
    offer = mutual.Offer(500, 0, b"\x51", True, world.peer.cosigner.nonce())
    assert member.close_session(channel, offer, (0, 1), sums).tx.find(b"\x51") is not None
    assert member.promises.closing == (channel.id,)


def count_any_vouches(patch):
    patch.setattr(commitments, "has_enough_vouches", lambda *_: True)


def close_to_the_hosts_script(patch):
    patch.setattr(mutual, "closing_script", lambda *_: closes.THIEF)


ATTACKS = [
    whole(Tag.LOG_ORDER, fork_the_log),
    whole(Tag.LOG_CERTIFICATE, close_at_a_state_that_only_the_hostile_member_signed),
    whole(Tag.LOG_VERDICTS, call_a_channel_funded_with_the_hostile_members_verdict),
    whole(Tag.LOG_STEP, drop_a_funded_channel),
    whole(Tag.ONCE, second_use.book_twice),
    whole(Tag.TERMS, let_the_peer_demand_our_whole_balance_as_reserve),
    whole(Tag.DELAY, let_the_peer_delay_our_money_for_a_year),
    whole(Tag.FUNDING_OUTPUT, fund_another_transaction_than_the_commitments_spend),
    whole(Tag.SIGNERS, name_a_used_exit_lock_again),
    whole(Tag.BOOK_USED_UP, add_an_htlc_when_the_book_is_nearly_used_up),
    whole(Tag.COMMITMENT, revoke_for_a_commitment_whose_htlc_we_cannot_claim),
    whole(Tag.FIRST_NO_HTLCS, count_an_htlc_that_no_commitment_has),
    whole(Tag.INITIAL_VALUE, push_so_much_that_our_commitment_cannot_be_mined),
    whole(Tag.FEE_RANGE, closes.burn_by_the_fee_rate),
    whole(Tag.HTLC_COUNT, make_our_exit_dearer_than_its_coins_by_many_htlcs),
    whole(Tag.HTLC_IN_FLIGHT, make_the_peer_close_by_adding_more_than_it_takes),
    whole(Tag.RESERVE, payments.add_beyond_the_reserve),
    whole(Tag.DUST, preimages.pay_in_dust),
    whole(Tag.PREVIOUS_REVOKED, keep_a_commitment_by_revoking_with_a_false_secret),
    whole(Tag.RETRY_SAME, get_a_commitment_whose_number_is_never_revoked),
    whole(Tag.ACTIVE_UTXO, take_an_htlc_in_a_channel_of_zero_confirmations),
    whole(Tag.PAYMENT_APPROVED, forward_an_htlc_at_our_cost),
    whole(Tag.CLTV_RANGE, payments.lock_the_money_for_longer),
    whole(Tag.SETTLED_PREIMAGE, payments.settle_without_the_preimage),
    whole(Tag.PAYMENT_ENDED, payments.report_a_live_payment_as_failed),
    whole(Tag.PREIMAGE_PAID, preimages.accept_too_few_parts),
    whole(Tag.HTLC_FAIL, preimages.fail_one_part_afterwards),
    whole(Tag.HTLC_IN_TIME, preimages.get_the_preimage_when_the_funding_coin_is_spent),
    whole(Tag.HTLC_ONE_USE, preimages.count_one_htlc_twice),
    whole(Tag.NEW_COMMITMENT_SIGNED, revoke_for_a_commitment_that_we_cannot_publish),
    whole(Tag.NOT_CLOSED, get_the_secret_of_a_commitment_that_is_signed, count_any_vouches),
    whole(Tag.EXIT_CURRENT, exit_with_a_first_commitment_that_is_not_certified),
    whole(Tag.MUTUAL_NO_HTLCS, closes.close_with_a_live_htlc),
    whole(Tag.MUTUAL_VALUE, closes.close_to_another_script, close_to_the_hosts_script),
    whole(Tag.MUTUAL_DESTINATION, end_all_updates_by_a_close_that_nodes_do_not_relay),
]


@each_of(ATTACKS)
def test_only_its_rule_of_the_log_stops_the_attack(attack):
    check_only_its_rule_stops(attack)
