"""The exchange of commitments with a peer that keeps its own account of BOLT 2."""

from random import Random

import pytest
from msgspec.structs import replace
from worlds.channel_log import LND_LIMITS, OUR_LIMITS, World, fails_due, is_sign_due, tag_of
from worlds.nested import fresh, number, scalar

from lightning.bolt3 import shachain
from lightning.book import BOOK_TAG, Purpose
from lightning.keys import revealed_point
from lightning.log import commitments, mutual, queries, sessions, signers
from lightning.log.queries import INVALID_ONION_KEY, Resend
from lightning.log.state import Add, Fail, SetFee
from lightning.log.steps import FactKind, Revoked, Sign
from lightning.log.tags import Tag
from lightning.terms import Htlc

NO_POINT = b"\x02" + bytes(32)
FREE_SATS = 800_000 - 10_000 - 660 - 2_850
"""What the funding peer can put into one HTLC: its balance less its reserve, the anchors and the fee."""


@pytest.fixture
def world():
    return World().open()


def locked_in(world):
    world.peer.add()
    world.receive()
    world.send()
    world.commit(world.peer.revoke())


def test_the_peers_htlcs_are_taken_and_then_failed(world):
    first = world.channel.ours[0]
    world.peer.add(5_000_000)
    world.peer.add(1)
    world.receive()
    assert [len(ours.htlc_signatures) for ours in world.channel.ours] == [0, 1]
    assert revealed_point(world.secret(first)).to_bytes() == world.book.point(0)
    assert is_sign_due(world.channel) and not fails_due(world.channel)
    world.settle()
    assert world.peer.received == [Fail(0, INVALID_ONION_KEY), Fail(1, INVALID_ONION_KEY)]
    assert mutual.is_quiet(world.channel) and world.channel.ours[0].balances == first.balances
    assert shachain.secret(world.channel.their_secrets, 0) == shachain.from_seed(world.peer.seed, 0)
    assert len(world.channel.ours) == 1


@pytest.mark.parametrize("seed", range(4))
def test_commitments_may_cross_in_any_order(seed):
    """Messages wait in one queue for each direction. Both sides verify every signature against their own account."""
    world, random = World(2, 3).open(peer_limits=replace(LND_LIMITS, dust_sats=1_000)), Random(seed)
    peer, to_us, to_peer, crossings = world.peer, [], [], 0
    may_commit = True

    def peer_acts():
        nonlocal may_commit
        for _ in range(random.randrange(3) if len(peer.sent) - len(peer.received) < 20 else 0):
            peer.add(random.choice([1, 400_000, 2_000_000]))
        if random.random() < 0.3:
            peer.set_fee(random.randrange(253, 2_501))
        to_us.append(world.offered())
        may_commit = False

    def we_hear(message):
        if isinstance(message, Revoked):
            world.commit(message)
        else:
            world.commit(world.take(message))
            to_peer.append(None)

    def peer_hears(message):
        nonlocal may_commit
        if message is None:
            peer.hear_revocation()
            may_commit = True
        else:
            world.deliver(message)
            to_us.append(peer.revoke())

    for turn in range(1_000):
        is_ending, choice = turn > 100, random.randrange(4)
        if is_ending and may_commit and not to_us and not to_peer:
            break
        if choice == 0 and may_commit and not is_ending:
            peer_acts()
        elif choice == 1 and to_us:
            we_hear(to_us.pop(0))
        elif choice == 2 and to_peer:
            peer_hears(to_peer.pop(0))
        elif choice == 3 and is_sign_due(world.channel):
            crossings += bool(to_us)
            to_peer.append(world.sign())
            world.commit(to_peer[-1])
    world.settle()
    assert crossings and peer.received
    final = peer.balances(len(peer.sent), len(peer.received))
    assert not final.htlcs and world.channel.ours[0].balances == world.channel.theirs[0].balances == final


@pytest.mark.parametrize(
    ("changes", "tag"),
    [
        ({"id": 1}, Tag.COMMITMENT),
        ({"expiry": 500_000_000}, Tag.COMMITMENT),
        ({"is_ours": True}, Tag.PAYMENT_APPROVED),
        ({"msat": 0}, Tag.HTLC_IN_FLIGHT),
        ({"msat": FREE_SATS * 1000}, None),
        ({"msat": FREE_SATS * 1000 + 1}, Tag.RESERVE),
        ({"msat": 900_000_000}, Tag.RESERVE),
    ],
)
def test_an_add_is_judged_as_its_receiver_does(world, changes, tag):
    world.peer.add(**changes)
    assert tag_of(world.take) == tag


@pytest.mark.parametrize(
    ("limit", "tag"),
    [
        ({"max_htlcs": 1}, Tag.HTLC_COUNT),
        ({"in_flight_msat": 9_999_999}, Tag.HTLC_IN_FLIGHT),
        ({"htlc_min_msat": 5_000_001}, Tag.HTLC_IN_FLIGHT),
        ({"max_htlcs": 2, "in_flight_msat": 10_000_000, "htlc_min_msat": 5_000_000}, None),
    ],
)
def test_the_peer_keeps_our_limits(limit, tag):
    world = World().open(limits=replace(OUR_LIMITS, **limit))
    world.peer.add()
    world.peer.add()
    assert tag_of(world.take) == tag


def test_an_htlc_id_does_not_come_back(world):
    world.peer.add()
    world.settle()
    offered = replace(world.offered(), updates=tuple(world.peer.sent))
    assert tag_of(world.take, offered) == Tag.COMMITMENT


def test_only_a_funder_that_can_pay_sets_the_fee_rate():
    world = World().open(we_fund=True)
    world.peer.set_fee(300)
    assert tag_of(world.take) == Tag.FEE_RANGE
    world = World().open(feerate=253, push_msat=998_000_000)
    world.peer.set_fee(1_300)
    world.receive()
    world.peer.set_fee(1_400)
    assert tag_of(world.take) == Tag.FEE_RANGE


def test_a_peer_that_never_revokes_cannot_pile_up_fee_rates(world):
    for feerate in (300, 400, 500):
        world.peer.set_fee(feerate)
        world.receive()
    assert world.channel.taken == (SetFee(500),)
    world.settle()


def test_a_take_has_the_peers_signatures_and_our_presignature(world):
    world.peer.add()
    take = world.take()
    for changes, tag in (
        ({"peer_psig": fresh()}, Tag.COMMITMENT),
        ({"peer_psig": b"\xff" * 32}, Tag.COMMITMENT),
        ({"peer_nonce": bytes(66)}, Tag.COMMITMENT),
        ({"nonce_sums": take.offered.peer_nonce}, Tag.COMMITMENT),
        ({"updates": ()}, Tag.COMMITMENT),
        ({"updates": (Fail(0, INVALID_ONION_KEY),)}, Tag.COMMITMENT),
        ({"htlc_signatures": ()}, Tag.COMMITMENT),
        ({"htlc_signatures": take.offered.htlc_signatures * 2}, Tag.COMMITMENT),
        ({"htlc_signatures": (fresh() * 2,)}, Tag.COMMITMENT),
        ({"secret_lock": world.book.proven(Purpose.SECRET, 2)}, Tag.COMMITMENT),
        ({"secret_lock": world.book.proven(Purpose.EXIT, 1)}, BOOK_TAG),
    ):
        assert tag_of(world.apply, replace(take, offered=replace(take.offered, **changes))) == tag
    assert tag_of(world.apply, replace(take, presignature=fresh())) == Tag.NEW_COMMITMENT_SIGNED
    assert tag_of(world.apply, replace(take, next_signers=world.named(1))) == Tag.SIGNERS
    assert tag_of(world.apply, take, take) == Tag.PREVIOUS_REVOKED


@pytest.mark.parametrize("facts", [(), (FactKind.ABANDONED,), (FactKind.FUNDED, FactKind.CLOSED)])
def test_only_a_funded_channel_takes_updates(facts):
    world = World().open(funded=False)
    world.commit(*map(world.seen, facts))
    assert tag_of(world.take) == tag_of(world.apply, world.sign()) == Tag.ACTIVE_UTXO


def test_we_only_fail_irrevocable_htlcs_once(world):
    fail, channel_id = Fail(0, INVALID_ONION_KEY), world.channel.id
    world.peer.add()
    world.receive()
    assert tag_of(world.apply, replace(world.sign(), updates=(fail,))) == Tag.HTLC_ONE_USE
    world.send()
    assert tag_of(world.apply, Sign(channel_id, (fail,))) == Tag.PREVIOUS_REVOKED
    world.commit(world.peer.revoke())
    for updates, tag in (
        ((), Tag.COMMITMENT),
        ((fail, fail), Tag.HTLC_ONE_USE),
        ((Fail(1, INVALID_ONION_KEY),), Tag.HTLC_ONE_USE),
        ((Fail(0, 0x4000),), Tag.COMMITMENT),
        ((SetFee(300),), Tag.FEE_RANGE),
        ((Add(Htlc(True, 0, 1000, fresh(), 500, fresh())),), Tag.PAYMENT_APPROVED),
    ):
        assert tag_of(world.apply, Sign(channel_id, updates)) == tag
    world.send()
    world.commit(world.peer.revoke())
    assert tag_of(world.apply, Sign(channel_id, (fail,))) == Tag.HTLC_ONE_USE


def test_only_commitment_1_brings_its_point(world):
    world.peer.add()
    world.receive()
    assert {tag_of(world.apply, replace(world.sign(), point=p)) for p in (None, NO_POINT)} == {Tag.COMMITMENT}
    world.send()
    world.commit(world.peer.revoke())
    assert tag_of(world.apply, replace(world.sign(), point=world.peer.point(7))) == Tag.COMMITMENT


def test_only_the_peers_newest_commitment_is_signed(world):
    locked_in(world)
    assert [tag_of(sessions.their_commitment, world.channel, n) for n in (0, 2)] == [Tag.RETRY_SAME] * 2


def test_the_peers_secret_fits_its_point_and_its_shachain(world):
    stray, channel_id = scalar(number()), world.channel.id
    first = Revoked(channel_id, shachain.from_seed(world.peer.seed, 0), world.peer.point(2))
    assert tag_of(world.apply, first) == Tag.PREVIOUS_REVOKED
    world.peer.add()
    world.receive()
    world.commit(replace(world.sign(), point=stray.point().to_bytes()))
    for secret in (fresh(), bytes(32), b"\xff" * 32):
        assert tag_of(world.apply, replace(first, secret=secret)) == Tag.PREVIOUS_REVOKED
    assert tag_of(world.apply, replace(first, next_point=NO_POINT)) == Tag.COMMITMENT
    world.commit(first)
    world.commit(world.sign())
    assert tag_of(world.apply, replace(first, secret=stray.expose())) == Tag.PREVIOUS_REVOKED


def test_a_channel_takes_no_commitment_without_an_exit_lock_for_the_next(world):
    offered, named = world.offered(), world.channel.next_signers

    def at(lock):
        return replace(
            world.channel, next_signers=replace(named, exit_lock=replace(named.exit_lock, number=lock))
        )

    assert [queries.is_book_low(at(lock)) for lock in (255, 256)] == [False, True]
    assert tag_of(commitments.offered_commitment, world.group, at(511), offered) == Tag.BOOK_USED_UP
    assert tag_of(signers.rename, world.group, at(511), world.named(511)) == Tag.BOOK_USED_UP
    assert tag_of(signers.rename, world.group, at(510), world.named(511)) is None


def test_what_the_peer_missed_is_resent_in_its_first_order(world):
    assert queries.to_resend(world.channel, 1, 0) == ()
    world.peer.add()
    world.receive()
    world.send()
    assert queries.to_resend(world.channel, 1, 0) == (Resend.REVOCATION, Resend.COMMITMENT)
    assert queries.to_resend(world.channel, 1, 1) == (Resend.COMMITMENT,)
    world.peer.add()
    world.receive()
    assert queries.to_resend(world.channel, 1, 1) == (Resend.COMMITMENT, Resend.REVOCATION)
    world.commit(world.peer.revoke())
    assert queries.to_resend(world.channel, 2, 2) == ()
    for numbers in ((1, 2), (3, 2), (2, 0), (2, 3)):
        assert tag_of(queries.to_resend, world.channel, *numbers) == Tag.COMMITMENT
