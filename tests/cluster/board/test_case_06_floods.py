"""A flood or a full quota delays no freeze, and blocks no payment and no other author's statement."""

from dataclasses import replace

import pytest
from worlds.boards import board_messages, holders, sign
from worlds.changing import HEAD
from worlds.members import MemberWorld
from worlds.spends import payment

from cluster.protocol.board.table import RULES
from cluster.protocol.messages.changes.board import StatementKind

STOP = StatementKind.REVOCATION
DAY_MS = 86_400_000


class TwoClients(MemberWorld):
    clients = ("client", "thief")


@pytest.fixture
def world():
    world = TwoClients(HEAD, 2, 3, people={"ann": ("guard",)})
    world.wallet = world.make_wallet()
    world.settle(11_000)
    return world


def flood(world, monkeypatch, count):
    """Make the thief sign more than its quota allows."""
    with monkeypatch.context() as patch:
        patch.setitem(RULES, STOP, replace(RULES[STOP], quota=count))
        return sign(world, "thief", STOP, count)


def test_a_full_quota_drops_only_its_authors_statements_and_the_links_fall_silent(world, monkeypatch):
    monkeypatch.setitem(RULES, STOP, replace(RULES[STOP], quota=300))
    flooded = flood(world, monkeypatch, 700)
    world.settle(6_000)
    assert len(world.node("node0").board.of_kind(STOP)) == 300
    assert sum(bool(world.seats["thief"].machine.board.receipts(kept.id)) for kept in flooded) == 300
    (honest,) = sign(world, "client", STOP)
    view = world.request(world.wallet, payment(world.wallet))
    assert world.run(lambda: view.final is not None, ms=2_000)
    assert len(world.client.board.receipts(honest.id)) == 3
    assert not board_messages(world, 70_000)


def test_a_new_stop_and_a_freeze_overtake_a_backlog(world):
    world.stop("node2")
    flooded = sign(world, "thief", STOP, 2_048)
    world.settle(6_000)
    ann = world.person("ann")
    world.perform("ann", ann.look(set(), world.now, world.entropy()))
    world.settle()
    world.restart("node2")
    spare = world.node("node2")
    assert world.run(lambda: bool(spare.board.of_kind(STOP)))
    (honest,) = sign(world, "client", STOP)
    wallet = ann.wallets[world.wallet.wallet_id]
    world.perform("ann", ann.freeze(wallet, 3 * DAY_MS, world.now, world.entropy())[1])
    assert world.run(lambda: "node2" in holders(world, honest) and bool(spare.judge.frozen(wallet.wallet_id)))
    assert len(spare.board.of_kind(STOP)) < len(flooded) / 2
