"""The log refuses a step that is well formed and validly signed, but comes twice, too early or from the wrong side."""

import pytest
from msgspec.structs import replace
from worlds import forwarding_log
from worlds.channel_log import PEER_SCRIPT, tag_of
from worlds.nested import fresh
from worlds.paying_log import World

from lightning.book import Purpose
from lightning.log import mutual, queries, receiving, sessions
from lightning.log.forward_queries import check_may_add
from lightning.log.state import SetFee, Settle
from lightning.log.steps import FactKind, Handover, Pay, Rename, Sign
from lightning.log.tags import Tag

OFFER = mutual.Offer(500, 0, PEER_SCRIPT, True, bytes(66))


@pytest.fixture
def world():
    return World(2, 3).open()


def renames(world, count):
    first = world.channel.next_signers.exit_lock.number + 1
    return [Rename(world.channel.id, world.named(first + more)) for more in range(count)]


@pytest.mark.parametrize("number", [0, 2])
def test_the_peer_gets_no_commitment_of_ours_with_the_secret_of_another(world, number):
    other, sums = world.book.proven(Purpose.SECRET, number), world.offered().nonce_sums
    as_next = replace(other, lock=replace(other.lock, number=1))
    signed = world.peer.commit(as_next, sessions.verification_nonce(world.group, world.channel, sums), sums)
    assert tag_of(world.take, replace(signed, secret_lock=other)) == Tag.COMMITMENT


def test_an_htlc_of_the_peer_belongs_to_no_payment_of_ours(world):
    payment = world.pay()
    world.peer.add()
    world.peer.sent[-1] = replace(world.peer.sent[-1], payment=payment.id)
    assert tag_of(world.take) == Tag.PAYMENT_APPROVED


def test_we_add_no_htlc_in_the_name_of_the_peer(world):
    payment = world.payment()
    for is_ours, tag in ((True, None), (False, Tag.PAYMENT_APPROVED)):
        sign = world.signing(world.add(payment, is_ours=is_ours))
        assert tag_of(world.apply, world.approval(payment), sign) == tag


def test_the_peer_cannot_settle_without_a_preimage(world):
    world.pay()
    world.peer.sent.append(Settle(0))
    assert tag_of(world.take) == Tag.SETTLED_PREIMAGE


def test_a_settle_of_ours_holds_no_preimage(world):
    world.commit(world.be_offered(world.invoice()))
    assert tag_of(world.apply, world.signing(Settle(0))) is None
    assert tag_of(world.apply, world.signing(Settle(0, fresh()))) == Tag.COMMITMENT


def test_a_payment_keeps_its_place_once_and_is_approved_once(world):
    payment = world.payment()
    place, approval = Pay(payment), world.approval(payment)
    world.commit(place)
    assert tag_of(world.apply, place) == Tag.ONCE
    world.commit(approval)
    for again in (place, approval, world.approval(payment, by=(0,))):
        assert tag_of(world.apply, again) == Tag.ONCE


def test_an_invoice_accepts_only_the_first_of_two_whole_payments(world):
    invoice = world.invoice()
    first, second = world.be_offered(invoice), world.be_offered(invoice)
    assert tag_of(world.apply, second) is None
    assert tag_of(world.apply, first, second) == Tag.HTLC_ONE_USE


def test_no_member_is_the_first_to_open_a_preimage_once_the_log_has_the_channel_closed(world):
    """This holds also if the member's own chain backend does not show the close."""
    world.commit(world.be_offered(world.invoice()))

    def tag(back):
        [accepted] = world.state.accepted
        return tag_of(receiving.check_in_time, world.group, world.state, accepted, 200, lambda _: True, back)

    assert tag(back=0) is None
    world.commit(world.seen(FactKind.CLOSED))
    assert (tag(back=0), tag(back=receiving.blocks_back(world.group, 1))) == (Tag.HTLC_IN_TIME, None)


def test_we_set_the_next_fee_rate_only_once_our_commitment_has_the_last():
    world = World(2, 3).open(we_fund=True, feerate=253)
    world.update(SetFee(300))
    world.commit(world.peer.revoke())
    assert tag_of(world.apply, world.signing(SetFee(400))) == Tag.FEE_RANGE
    world.exchange()
    assert tag_of(world.apply, world.signing(SetFee(400))) is None


def test_no_forward_is_added_once_the_book_of_the_incoming_channel_is_low():
    world = forwarding_log.World(2, 3).open_both()
    forward = world.start()
    assert tag_of(check_may_add, world.apply(), forward) is None
    assert tag_of(check_may_add, world.apply(*renames(world.up(), 256)), forward) == Tag.BOOK_USED_UP


def test_a_channel_without_a_funding_coin_is_neither_closed_nor_handed_over(world):
    world.commit(world.propose(book=1))
    assert tag_of(mutual.closing_tx, world.group, world.channel, OFFER) == Tag.LOG_STEP
    assert tag_of(world.apply, Handover(fresh())) == Tag.LOG_STEP


@pytest.mark.parametrize("we_fund", [True, False])
def test_a_channel_with_only_one_first_commitment_is_neither_closed_nor_reestablished(we_fund):
    world = World(2, 3)
    world.commit(world.propose(we_fund=we_fund))
    world.commit(world.peer.fund())
    world.commit(Sign(world.channel.id) if we_fund else world.take())
    assert tag_of(mutual.closing_tx, world.group, world.channel, OFFER) == Tag.ACTIVE_UTXO
    assert tag_of(queries.to_resend, world.channel, 1, 0) == Tag.LOG_STEP


def test_an_exit_is_built_only_for_a_channel_of_this_wallet(world):
    [ours] = world.channel.ours
    secret = world._unlock(Purpose.EXIT, ours.signers.exit_lock, world.exit_openings(ours, (0, 1)))
    assert sessions.exit_tx(world.group, world.channel, ours, secret)
    with pytest.raises(ValueError, match="not of this wallet"):
        sessions.exit_tx(World().group, world.channel, ours, secret)
