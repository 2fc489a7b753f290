# tier: quick
"""Attack 8: a book, key index, funding coin or verdict serves a second channel."""

import pytest
from worlds.channel_log import World, tag_of

from lightning.keys import revealed_point
from lightning.log import opening
from lightning.log.steps import Drop
from lightning.log.tags import Tag


def book_twice():
    """The secret that one channel has revealed is that of the other's live commitment."""
    world = World().open()
    first = world.channel.ours[0]
    world.receive()
    secret = world.secret(first)
    live = world.open(book=0).channel.ours[-1]
    assert revealed_point(secret).to_bytes() == live.secret_lock[:33]


def index_twice():
    world = World().open().open(book=1, index=0)
    first, second = world.state.channels
    assert first.terms.ours.keys == second.terms.ours.keys


def coin_twice():
    """The wallet counts two balances, and the chain has one coin."""
    world = World().open()
    txid = world.channel.terms.txid
    world.commit(world.propose(book=1))
    world.commit(world.peer.fund(txid))
    assert [channel.terms.txid for channel in world.state.channels] == [txid, txid]


def verdicts_twice():
    world = World()
    step = world.propose()
    world.commit(step, Drop(step.proposal.channel))
    world.commit(step)
    assert world.channel


def id_twice():
    world = World().open()
    world.commit(world.propose(book=1, channel=world.channel.id))
    assert len(world.state.channels) == 2


ATTACKS = [book_twice, index_twice, coin_twice, verdicts_twice, id_twice]


@pytest.mark.parametrize("attack", ATTACKS)
def test_the_second_use_is_refused(attack):
    assert tag_of(attack) == Tag.ONCE


@pytest.mark.parametrize("attack", ATTACKS)
def test_the_second_use_succeeds_without_the_rule(monkeypatch, attack):
    monkeypatch.setattr(opening, "check_unused", lambda *_: None)
    attack()
