# tier: quick
"""Attack 9: sign with a channel's key, on branches 4 to 8, through a PSBT.

The PSBT spends a coin of that key and names its derivation. The members are real nodes, and every owner approves.
"""

import dataclasses

import pytest
from msgspec.structs import astuple
from worlds.channel_gate import GateWorld
from worlds.nested import fresh
from worlds.spends import STRANGER

from cluster.protocol.messages.kinds import Decision, Kind, Request
from cluster.protocol.requests.drills import challenge
from curve import Point, tweaked_key
from lightning.keys import Role, basepoints
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt, derivations
from taproot import wallet as wallets
from taproot.keys import WalletKey

INDEX = 0


@pytest.fixture(scope="module")
def shared():
    return GateWorld()


def allow_every_branch(monkeypatch):
    every = tuple(range(max(Role) + 1))
    monkeypatch.setattr(derivations, "BRANCHES", every)
    monkeypatch.setattr(wallets.PublicWallet, "child", lambda self, path: self._derived.child(path))
    monkeypatch.setattr(WalletKey, "branches", property(lambda _: every, lambda *_: None))


def psbt_on(world, role):
    """Return the PSBT of an attacker, whose copy of the wallet derives this branch."""
    coin, public = Coin(OutPoint(fresh(), 0), 100_000, WalletPath(int(role), INDEX)), world.wallet.public
    copy = dataclasses.replace(public, key=dataclasses.replace(public.key))
    with pytest.MonkeyPatch.context() as monkeypatch:
        allow_every_branch(monkeypatch)
        assert copy.internal_key(coin.path) == channel_key(world, role)
        return build_psbt(copy, coins=[coin], payments=[Payment(STRANGER, 99_500)], fee_sats=500)


def channel_key(world, role):
    return astuple(basepoints(world.group, INDEX))[role - Role.FUNDING][1:]


@pytest.mark.parametrize("role", Role)
def test_no_member_takes_a_request_for_a_channels_key(shared, role):
    request = shared.signed(Kind.REQUEST, Request(psbt_on(shared, role), "", bytes(32)), fresh())
    for name in shared.node_names:
        (verdict,) = shared.host.propose(name, request)
        assert (verdict.body.decision, verdict.body.codes) == (Decision.REFUSE, ("wrong-derivation",))


@pytest.mark.parametrize("role", Role)
def test_no_address_or_refund_key_of_a_swap_is_on_those_branches(shared, role):
    with pytest.raises(ValueError, match="branch 0 or 1"):
        shared.wallet.public.child(WalletPath(role, INDEX))


def test_a_drill_signs_with_no_channels_key(shared):
    task = challenge(shared.wallet, fresh(), 0)
    key = tweaked_key(Point.from_bytes(shared.group.key), task.tweaks).Q.xonly()
    assert key not in {channel_key(shared, role) for role in Role}


@pytest.mark.parametrize("role", [Role.FUNDING, Role.HTLC])
def test_without_the_rule_the_members_sign_with_a_channels_key(monkeypatch, role):
    world = GateWorld()
    psbt = psbt_on(world, role)
    allow_every_branch(monkeypatch)
    (coin,) = world.subject(psbt).spend.inputs
    assert world.wallet.public.internal_key(coin.path) == channel_key(world, role)
    assert world.sign(psbt, owner=True)
