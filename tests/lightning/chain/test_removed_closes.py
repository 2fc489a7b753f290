"""A close that a reorganisation removes may be in no mempool. A member that saw it offers it again by itself."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.channel_chain import Parties, Watchers

from cluster.features.channels.process import scan
from cluster.features.channels.process import watch as channel_watch
from cluster.io.storage.datadir import DataDir
from lightning.values import digest, encode


class Thread(channel_watch.ChannelWatch):
    """The real watch of member 0 on the world's chain. The test runs its polls."""

    def __init__(self, world, folder):
        self.world, self.folder, self.offered = world, folder, []
        (folder / "regtest").mkdir(0o700, exist_ok=True)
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

    def restart(self, change=lambda saved: saved):
        """Return the watch of a new process, after `change` to the scan's file."""
        file = self._followed[b"w" * 32].scan._file
        payload = encode(change(scan._load(file)))
        file.write_bytes(digest("scan", payload) + payload)
        return Thread(self.world, self.folder)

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


@pytest.mark.parametrize("is_stored", [True, False])
def test_a_close_that_is_removed_5_deep_is_offered_again_after_restarts_with_empty_mempools(
    thread, is_stored
):
    """Attack 27. Without the stored close, the members would have to meet once more."""
    world = thread.world
    theirs = world.parties.commitment(world.channel, is_ours=False)
    world.mine(theirs)
    for _ in range(4):
        world.mine()
    thread.poll()
    world.chain.undo(5)
    world.mine(empty=6)
    for _ in range(2):
        thread = thread.restart(lambda saved: saved if is_stored else replace(saved, closes=()))
        assert thread.poll() == [theirs.to_bytes()] * is_stored


@pytest.mark.parametrize("is_parsed", [True, False])
def test_a_stored_close_is_verified_when_it_is_read(thread, is_parsed):
    world = thread.world
    theirs = world.parties.commitment(world.channel, is_ours=False)
    world.mine(theirs)
    thread.poll()
    thread.reorganise()
    forged = theirs.witnessed((bytes(64),)).to_bytes() if is_parsed else b"no transaction"
    assert thread.restart(lambda saved: replace(saved, closes=((world.channel.id, forged),))).poll() == []
