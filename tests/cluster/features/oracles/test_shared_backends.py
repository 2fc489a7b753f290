# tier: quick
"""A node refuses a new policy whose oracles share a chain backend, and goes on with an active one."""

import pytest
from worlds.controlled import call, code_of
from worlds.oracles import TENTH, OracleWorld, chain_section

from assent.node import Node
from cluster.signer.judge.profiles import Texts


class Owned(Node):
    """The Python API of a simulated node."""

    def __init__(self, world):
        self.world = world

    def _call(self, request):
        return call(self.world, self.world.asker, request)

    def _call_as_owner(self, request, signer):
        return call(self.world, self.world.asker, request, as_owner=True)


def policy(world, oracles=3, share="10%", need=2):
    chain = chain_section(world.oracle_names[:oracles], need) if oracles else ""
    return TENTH.format(chain=chain).replace("10%", share)


def sets(world, text):
    return Owned(world).set_policy(Texts(text), None)


@pytest.fixture
def world(monkeypatch):
    """The oracles node0 and node2 use one backend."""
    monkeypatch.setattr("time.sleep", lambda seconds: None)
    world = OracleWorld(TENTH)
    world.settle = lambda: world.run(ms=250)
    world.oracles["node2"].backends = world.oracles["node0"].backends
    world.tell()
    return world


@pytest.fixture
def new(world):
    """The node has never named or asked an oracle."""
    world.adopt(world.asker, policy(world, 0))
    world.restart(world.asker)
    world.run(ms=6_000)
    return world


def test_new_oracles_are_asked_and_refused_until_each_has_its_own_backend(new):
    assert code_of(lambda: sets(new, policy(new))) == "oracles-share-backend"
    assert not new.node(new.asker).policies.own.pending
    assert sets(new, policy(new, 2)).change
    new.oracles["node2"].backends = (b"its own!",)
    assert sets(new, policy(new)).change


def test_a_silent_oracle_does_not_prevent_a_policy(new):
    new.troubles["node2"] = "its backend is down"
    assert sets(new, policy(new)).change


def test_an_active_policy_pays_and_can_be_tightened(world):
    psbt = world.pay()
    world.tell(psbt, more_sats=10_000_000)
    assert world.ask(psbt).final is not None
    assert sets(world, policy(world).replace("5_000sat", "4_000sat")).in_force


def test_unsigned_tags_prevent_no_change_that_keeps_the_oracles(world):
    """A stolen coordinator or node can forge them, and could then keep an owner from adding a rescue address."""
    assert sets(world, policy(world, share="20%")).change


def test_an_active_policy_cannot_rely_more_on_such_oracles(new):
    new.adopt(new.asker, policy(new, 2))
    assert code_of(lambda: sets(new, policy(new))) == "oracles-share-backend"
    new.adopt(new.asker, policy(new, need=3))
    assert code_of(lambda: sets(new, policy(new))) == "oracles-share-backend"


def test_old_tags_are_forgotten_without_a_coordinator(new):
    assert code_of(lambda: sets(new, policy(new))) == "oracles-share-backend"
    new.node(new.asker).routers.clear()
    new.settle = lambda: None
    assert sets(new, policy(new)).change
