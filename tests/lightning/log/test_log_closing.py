"""The rules that each signer applies to a mutual close."""

import pytest
from msgspec.structs import replace
from worlds.channel_log import PEER_SCRIPT, World, tag_of

from lightning.bolt3.tx import Output
from lightning.keys import closing_script
from lightning.log import mutual
from lightning.log.steps import FactKind
from lightning.log.tags import Tag

OFFER = mutual.Offer(500, 0, PEER_SCRIPT, True, bytes(66), bytes(32))


@pytest.fixture
def world():
    return World().open()


@pytest.mark.parametrize(("we_pay", "ours", "theirs"), [(False, 200_000, 799_500), (True, 199_500, 800_000)])
def test_the_closer_pays_the_fee(world, we_pay, ours, theirs):
    world.peer.add()
    world.settle()
    expected = Output(ours, closing_script(world.group, 0)), Output(theirs, PEER_SCRIPT)
    assert world.close(we_pay=we_pay).outputs == expected


def test_a_side_without_a_balance_has_no_output():
    world = World().open(we_fund=True)
    assert world.close(we_pay=True).outputs == (Output(999_500, closing_script(world.group, 0)),)
    assert World().open(push_msat=0).close().outputs == (Output(999_500, PEER_SCRIPT),)


def test_the_exit_stays_possible_after_a_close_is_signed(world):
    world.close()
    ours = world.channel.ours[0]
    assert world.exit_tx(ours, world.exit_openings(ours, (0, 1, 2)))


@pytest.mark.parametrize(
    ("changes", "tag"),
    [
        ({"fee_sats": 800_001}, Tag.MUTUAL_FEE),
        ({"fee_sats": 200_001, "peer_psig": None}, Tag.MUTUAL_FEE),
        ({"fee_sats": 199_647, "peer_psig": None}, Tag.MUTUAL_FEE),
        ({"fee_sats": 199_646, "peer_psig": None}, None),
        ({"their_script": b""}, Tag.MUTUAL_DESTINATION),
        ({"their_script": b"\x76\xa9\x14" + bytes(20) + b"\x88\xac"}, Tag.MUTUAL_DESTINATION),
        ({"their_script": b"\x00\x15" + bytes(21)}, Tag.MUTUAL_DESTINATION),
        ({"their_script": b"\x51\x20" + bytes(31)}, Tag.MUTUAL_DESTINATION),
        ({"their_script": b"\x6a\x05" + bytes(5)}, Tag.MUTUAL_DESTINATION),
        ({"their_script": b"\x00\x14" + bytes(20)}, None),
        ({"their_script": b"\x60\x02" + bytes(2)}, None),
        ({"their_script": b"\x6a\x06" + bytes(6)}, None),
        ({"their_script": b"\x6a\x4c\x50" + bytes(80)}, None),
    ],
)
def test_an_offer_is_judged(world, changes, tag):
    assert tag_of(mutual.closing_tx, world.group, world.channel, replace(OFFER, **changes)) == tag


def test_the_peers_script_is_not_ours_and_some_output_is_left():
    world = World().open(push_msat=0)
    for changes, tag in (
        ({"their_script": closing_script(world.group, 0)}, Tag.MUTUAL_DESTINATION),
        ({"has_their_output": False}, Tag.MUTUAL_VALUE),
    ):
        assert tag_of(mutual.closing_tx, world.group, world.channel, replace(OFFER, **changes)) == tag


def test_a_pending_update_blocks_a_close(world):
    world.peer.set_fee(300)
    world.receive()
    assert tag_of(world.close) == Tag.MUTUAL_NO_HTLCS
    world.settle()
    assert world.close()


def test_only_an_uncertified_commitment_of_this_channel_blocks_a_close(world):
    world.commit(world.take(), told=())
    assert tag_of(world.close) == Tag.MUTUAL_NO_HTLCS
    world.commit(told=())
    assert world.close()


def test_a_closed_channel_is_not_closed_again(world):
    world.commit(world.seen(FactKind.CLOSED))
    assert tag_of(world.close) == Tag.ACTIVE_UTXO
