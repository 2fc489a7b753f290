"""An air-gapped signer and a phone always ask their owner about a proposed payee, after a cooldown that peers time."""

from __future__ import annotations

from contextlib import closing

import pytest
from worlds.air_gapped import SafeWorld
from worlds.members import MemberWorld
from worlds.seated_phone import SeatedPhone
from worlds.suppliers import ACME, COMPANY, COOLDOWN_MS, DAY_MS, PEOPLE, Proposing

from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.table import read


class SafeCompany(Proposing, SafeWorld):
    pass


class PhoneCompany(Proposing, MemberWorld):
    pass


def lists_it(world, node: str = "node2") -> bool:
    return ACME in [it for it in map(read, world.seats[node].disk) if isinstance(it, PolicyRecord)][-1].text


@pytest.mark.parametrize("yes", [True, False, None])
def test_an_air_gapped_signer_asks_its_owner_once_the_online_nodes_have_timed_the_cooldown(yes) -> None:
    world = SafeCompany(policy=COMPANY, safe=COMPANY, people=PEOPLE).with_wallet()
    payee_id, keeper = world.propose_payee("ann"), world.keepers["node2"]
    world.reply(payee_id, "ben")
    world.later(DAY_MS)
    world.round_trip()
    assert not lists_it(world)
    assert ACME in " ".join(keeper.screen)
    world.later(COOLDOWN_MS - DAY_MS)
    keeper.yes = yes
    world.round_trip()
    assert lists_it(world) == bool(yes)
    state = {True: "in-force", False: "cancelled", None: "pending"}[yes]
    assert [node.state for node in world.seen_by("ann", payee_id).nodes] == ["in-force", "in-force", state]


def test_a_phone_asks_its_owner_after_the_cooldown_even_if_they_consented_before(monkeypatch) -> None:
    world = PhoneCompany(COMPANY, people=PEOPLE)
    with closing(SeatedPhone(world, "node2", monkeypatch)) as phone:
        world.make_wallet()
        phone.open()
        world.settle(6_000)
        payee_id = world.propose_payee("ann")
        world.reply(payee_id, "ben")
        phone.asks("answer", id=payee_id.hex(), yes=True, proven=True)
        assert phone.asks("pending")["pending"] == []
        world.wait(COOLDOWN_MS)
        phone.open()
        world.settle(11_000)
        assert (world.listing(), lists_it(world)) == ({"node0", "node1"}, False)
        [asked] = phone.asks("pending")["pending"]
        assert (asked["kind"], asked["addresses"], asked["can"]) == ("payee", [ACME], ["consent", "cancel"])
        assert phone.asks("answer", id=payee_id.hex(), yes=True, proven=True)["about"]["state"] == "in-force"
        assert lists_it(world)
