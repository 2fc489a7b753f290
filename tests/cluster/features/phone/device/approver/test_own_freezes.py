"""The freezes that an approver's phone has stored."""

import asyncio
from types import SimpleNamespace

import pytest
from worlds.policed import FRIENDS, PolicedWorld

from cluster.features.phone.device.approver.own_freezes import FREEZES, OwnFreezes
from cluster.features.phone.device.approver.person_views import ApproverViews
from cluster.protocol.messages.codec import encode

DAY_MS = 86_400_000


class Storage(SimpleNamespace):
    async def commit(self, things):
        self.things |= things


@pytest.fixture
def world():
    world = PolicedWorld(FRIENDS, people={"eva": ("security",), "ben": ("security",)})
    world.wallet_id = world.make_wallet().wallet_id
    world.perform("eva", world.person("eva").look(set(), world.now, world.entropy()))
    assert world.run(lambda: world.person("eva").wallets)
    return world


def test_a_freeze_of_all_wallets_is_resent_after_a_restart(world):
    storage = Storage(things={})
    world.stop("coord")
    world.perform("eva", world.person("eva").freeze(None, DAY_MS, world.now, world.entropy())[1])
    asyncio.run(OwnFreezes(storage).store(world.person("eva"), world.now.wall_ms))
    world.restart("eva")
    world.restart("coord")
    freezes, person = OwnFreezes(storage), world.person("eva")
    freezes.restore(person, world.now.wall_ms)
    world.perform("eva", person.tick(world.now, world.entropy()))
    world.run(ms=20_000)
    asyncio.run(freezes.store(person, world.now.wall_ms))
    assert OwnFreezes(storage).facts(person, world.wallet_id, world.now.wall_ms)["blocks_signing"]


def test_receipts_that_were_stored_without_exceptions_are_read(world):
    at_ms, person = world.now.wall_ms, world.person("eva")
    receipt = bytes(32), world.seats["eva"].identity.public, "frozen", DAY_MS
    heard = [(node.identity, receipt, at_ms) for node in world.roster.nodes]
    stored = encode(([(world.wallet_id, (bytes(32), DAY_MS), at_ms, heard)],))
    assert OwnFreezes(Storage(things={FREEZES: stored})).facts(person, world.wallet_id, at_ms)[
        "blocks_signing"
    ]


def test_an_approver_sees_who_else_froze_the_wallet_only_while_a_node_says_that_it_is_frozen(world):
    eva = world.person("eva")

    def shown():
        views = ApproverViews(eva, [], None, OwnFreezes(Storage(things={})), world.now.wall_ms)
        [wallet] = views.read({"do": "wallets"})["wallets"]
        return set(wallet["frozen_on"].values()), wallet["frozen_by"]

    def look():
        world.run(ms=12_000)
        world.perform("eva", eva.look_at_nodes(world.now, world.entropy()))
        world.run(ms=500)
        return shown()

    assert look() == ({False}, [])
    world.perform("ben", world.person("ben").freeze(None, DAY_MS, world.now, world.entropy())[1])
    assert look() == ({True}, [{"who": "ben", "left_ms": DAY_MS}])
    world.run(ms=200_000)
    assert shown() == ({None}, [])
