# tier: quick
"""Attacks 21 and 22: a fee rate above the cap, and a close with a live HTLC, to another script or at an old state."""

import pytest
from msgspec.structs import replace
from worlds.channel_log import World, tag_of

from lightning.log import mutual, promises, sessions, updates
from lightning.log.tags import Tag

THIEF = b"\x51\x20" + b"t" * 32


def hostile():
    return World(3, 4, hostile={0}).open()


def burn_by_the_fee_rate():
    world = hostile()
    world.peer.set_fee(800_000)
    world.receive()
    assert sessions.our_commitment(world.channel, world.channel.ours[1]).tx.fee_sats() > 770_000


def close_with_a_live_htlc():
    """Only the peer's commitment has the HTLC so far, as after an add of ours, and the close leaves it out."""
    world = hostile()
    channel, theirs = world.channel, world.channel.theirs[0]
    world.peer.add()
    newest = replace(theirs, number=1, balances=world.peer.balances(1, 0))
    channel = replace(channel, theirs=(theirs, newest))
    for member in world.members:
        member.promises = replace(member.promises, state=replace(world.state, channels=(channel,)))
    assert world.close(channel=channel)


def close_to_another_script():
    assert hostile().close(script=THIEF).find(THIEF) is not None


def close_at_an_older_state():
    """Members 1 and 2 have vouched for the revocation, and the host hides its certificate from them."""
    world = hostile()
    old = world.channel
    world.peer.add()
    world.commit(world.take(), by=(0, 1, 2), told=())
    assert world.close((0, 2, 3), channel=old)
    world.tell(world.everyone)
    assert world.secret(old.ours[0])


ATTACKS = [
    (burn_by_the_fee_rate, Tag.FEE_RANGE, updates, "check_feerate", lambda *_: None),
    (close_with_a_live_htlc, Tag.MUTUAL_NO_HTLCS, mutual, "check_quiet", lambda _: None),
    (close_to_another_script, Tag.MUTUAL_VALUE, mutual, "closing_script", lambda *_: THIEF),
    (close_at_an_older_state, Tag.MUTUAL_NO_HTLCS, promises, "check_settled", lambda *_: None),
]


@pytest.mark.parametrize(("attack", "tag"), [row[:2] for row in ATTACKS])
def test_the_attack_is_refused(attack, tag):
    assert tag_of(attack) == tag


@pytest.mark.parametrize(("attack", "module", "rule", "weakened"), [(row[0], *row[2:]) for row in ATTACKS])
def test_the_attack_succeeds_without_its_rule(monkeypatch, attack, module, rule, weakened):
    monkeypatch.setattr(module, rule, weakened)
    attack()


def test_a_close_that_pays_us_less_is_refused():
    world = hostile()
    less = replace(world.peer.balances(0, 0), ours_msat=199_999_000, theirs_msat=800_001_000)
    assert tag_of(world.close, paid=less) == Tag.MUTUAL_VALUE
