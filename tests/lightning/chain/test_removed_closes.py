"""A close that a reorganisation removes may be in no mempool. A member that saw it offers it again by itself."""

from types import SimpleNamespace

import pytest
from worlds.channel_chain import Parties, Watchers

from cluster.features.channels.process import watch as channel_watch
from cluster.io.storage.datadir import DataDir


class Thread(channel_watch.ChannelWatch):
    """The real watch of member 0 on the world's chain. The test runs its polls."""

    def __init__(self, world, folder):
        self.world, self.offered = world, []
        world.chain.has_witnesses, world.chain.offer, world.chain.close = (
            True,
            self.offered.append,
            lambda: None,
        )
        super().__init__(DataDir(folder, "regtest"), SimpleNamespace(network="regtest"))

    def _run(self):
        pass

    def _connect(self):
        return self.world.chain

    def _sight(self, *arguments):
        return None

    def poll(self):
        """Return what a look at the chain offers."""
        self.offered.clear()
        self._work = {b"w" * 32: (None, self.world.members[0].claiming.chain_work())}
        while self._poll():
            pass
        return list(self.offered)

    def reorganise(self):
        self.world.chain.undo(1)
        self.world.mine(empty=2)


@pytest.fixture(scope="module")
def parties():
    return Parties()


@pytest.fixture
def thread(parties, tmp_path, monkeypatch):
    monkeypatch.setattr(channel_watch, "replace", lambda public: public)
    monkeypatch.setattr(channel_watch, "WalletDb", lambda *arguments: SimpleNamespace(close=lambda: None))
    world = Watchers(parties, tmp_path)
    world.fund()
    return Thread(world, tmp_path)


@pytest.mark.parametrize("is_ours", [False, True])
def test_a_removed_commitment_is_offered_again_also_after_a_new_connection(thread, is_ours):
    world = thread.world
    mined = world.parties.commitment(world.channel, is_ours=is_ours)
    world.mine(mined)
    assert thread.poll() == []
    thread._disconnect()
    thread.reorganise()
    assert thread.poll() == [mined.to_bytes()]
    world.mine(mined)
    assert thread.poll() == []


def test_the_claim_that_was_signed_before_follows_it_without_any_other_member(thread):
    world = thread.world
    theirs = world.parties.commitment(world.channel, is_ours=False)
    world.mine(theirs)
    world.lead()
    [claim] = thread.poll()
    thread.reorganise()
    assert thread.poll() == [theirs.to_bytes()]
    world.mine(theirs)
    assert thread.poll() == [claim]


def test_it_keeps_no_member_from_an_exit_and_gives_way_to_our_commitment(thread):
    world = thread.world
    world.mine(world.parties.commitment(world.channel, is_ours=False))
    thread.poll()
    thread.reorganise()
    assert thread.poll() and not world.members[0].claiming.has_commitment(world.channel.id)
    ours = world.parties.commitment(world.channel, is_ours=True)
    world.publish(ours)
    assert thread.poll() == [ours.to_bytes()]


@pytest.mark.parametrize("witness", [(), (bytes(64),), (b"short",)])
def test_a_close_with_a_false_witness_is_not_offered(thread, witness):
    world = thread.world
    world.mine(world.parties.commitment(world.channel, is_ours=False).witnessed(witness))
    thread.poll()
    thread.reorganise()
    assert thread.poll() == []
