"""A commitment that pays less than a full mempool demands is offered together with its anchor child."""

from types import SimpleNamespace

import pytest
from worlds.channel_chain import Parties, Watchers

from chain.agreeing import CrossChecked
from chain.headed import Server
from chain.source import NotTaken
from cluster.features.channels.process.watch import _broadcast
from lightning.bolt3.tx import Tx


class WithoutPackages:
    """A backend whose mempool refuses the commitment, and therefore its child."""

    where, offer_package = "full", Server.offer_package

    def __init__(self):
        self.mempool = []

    def sender(self, *, is_urgent):
        assert is_urgent, "a close or a claim may go to any peer"
        return self

    def offer(self, raw):
        raise NotTaken("mempool min fee not met")


class WithPackages(WithoutPackages):
    def offer_package(self, parent, child):
        self.mempool += [Tx.parse(parent).txid(), Tx.parse(child).txid()]


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    world = Watchers(Parties(), tmp_path_factory.mktemp("scan"))
    world.feerate = 10_000
    world.give(100_000)
    world.publish(world.parties.commitment(world.fund(), is_ours=True))
    world.lead(1)
    return world


def failure_of(world, source):
    followed = SimpleNamespace(scan=world.scan, offers={}, refused={})
    _broadcast(source, world.chain.follow(), followed, world.members[0].claiming.chain_work())
    return followed.offers[world.channel.id].failure


def test_one_backend_that_takes_packages_is_enough(world):
    core = WithPackages()
    assert failure_of(world, CrossChecked([WithoutPackages(), core])) == ""
    assert core.mempool == [tx.txid() for tx in world.broadcast()] and len(core.mempool) == 2


def test_without_packages_the_owner_hears_why_the_commitment_was_refused(world):
    failure = failure_of(world, WithoutPackages())
    assert world.broadcast()[0].txid()[::-1].hex() in failure and "mempool min fee not met" in failure
