# tier: quick
"""Attack 10: fund us with a wrong script or amount, or with a coin that is missing or 5 deep.

The peer wants the members to state that the channel is funded, and then to accept payments that no coin backs.
"""

import pytest
from worlds.channel_chain import PEER_SCRIPT, SATS, Parties, Watchers

from cluster.features.channels.signer.chain import mined
from lightning import standing
from lightning.bolt3.tx import Input, Output, Tx
from lightning.log.certificates import check_verdicts
from lightning.log.state import Stage
from lightning.log.steps import Fact, FactKind
from lightning.values import Refusal

STRANGER = Input(b"s" * 32, 0, 0)
COINBASE = Input(bytes(32), 0xFFFFFFFF, 0, script_sig=b"\x01\x15")


@pytest.fixture(scope="module")
def parties():
    return Parties()


@pytest.fixture
def world(parties, tmp_path):
    return Watchers(parties, tmp_path)


def funding(world, trick=None):
    script = world.parties.funding_script()
    outputs = {
        "amount": (Output(SATS - 1, script),),
        # The second output makes the backend show the transaction.
        "script": (Output(SATS, PEER_SCRIPT), Output(SATS, script)),
    }
    return Tx((COINBASE if trick == "coinbase" else STRANGER,), outputs.get(trick, (Output(SATS, script),)))


def is_stated(world, named, mined, depth=6):
    """Return True if the host gets w verdicts that the channel with the funding transaction `named` is funded."""
    if not world.channels:
        world.add(world.parties.channel(named.txid(), world.chain.height, we_fund=False, stage=Stage.FUNDING))
    world.mine(*mined, empty=depth - 1)
    verdicts = [verdict for member in range(3) for _, verdict in world.report(member).facts]
    try:
        check_verdicts(world.parties.group, Fact(world.channel.id, FactKind.FUNDED), verdicts)
    except Refusal:
        assert not verdicts
        return False
    return True


def test_the_agreed_coin_is_funded_at_6_blocks(world):
    assert is_stated(world, funding(world), [funding(world)])
    assert not world.report().views[0].is_wrong_coin


@pytest.mark.parametrize("trick", ["amount", "script", "coinbase"])
def test_no_member_takes_another_coin_for_the_funding(world, trick):
    assert not is_stated(world, funding(world, trick), [funding(world, trick)])
    (view,) = world.report().views
    assert (view.funding_height, view.is_wrong_coin) == (0, True)


@pytest.mark.parametrize("trick", ["amount", "script", "coinbase"])
def test_without_the_check_of_the_coin_the_false_funding_is_stated(world, trick, monkeypatch):
    monkeypatch.setattr(standing, "is_agreed_coin", lambda trace: trace.funding is not None)
    assert is_stated(world, funding(world, trick), [funding(world, trick)])


def lookalike(world):
    return Tx((STRANGER,), funding(world).outputs, locktime=1)


def test_a_like_coin_does_not_stand_in_for_a_missing_one(world):
    assert not is_stated(world, funding(world), [lookalike(world)])


def test_without_the_check_of_the_txid_a_missing_coin_is_stated(world, monkeypatch):
    named, real = funding(world).txid(), mined.Mined
    monkeypatch.setattr(mined, "watched_txids", lambda trace: {lookalike(world).txid()})
    monkeypatch.setattr(mined, "Mined", lambda txid, *rest: real(named, *rest))
    assert is_stated(world, funding(world), [lookalike(world)])


def test_a_coin_that_is_5_deep_or_was_reorganised_away_is_not_funded(world):
    assert not is_stated(world, funding(world), [funding(world)], depth=5)
    world.chain.undo(5)
    assert not is_stated(world, funding(world), [], depth=10)


def test_without_the_depth_a_coin_that_is_5_deep_is_stated(world, monkeypatch):
    monkeypatch.setattr(standing, "SETTLED_DEPTH", 1)
    assert is_stated(world, funding(world), [funding(world)], depth=5)
