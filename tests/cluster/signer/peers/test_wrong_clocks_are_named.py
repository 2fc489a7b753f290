"""A machine whose clock is days off is reported as such by itself and by the others, and never as offline."""

from __future__ import annotations

import pytest
from worlds.spends import payment
from worlds.wrong_clocks import WrongClocks

from assent._client.signing.verdicts import Verdicts
from cluster.protocol.machine.clock_skew import MESSAGE_LIFE_MS, diagnose_skew, format_skew

DAY_MS = 86_400_000
POLICY = """\
schema: 1
name: any
network: regtest
limits: {fee: {max: 5_000sat, max_share: unlimited}, amount: {sent: unlimited}, velocity: unlimited}
tiers:
  - {name: any, when: {pays_only: anyone}, then: approve}
"""


@pytest.fixture
def world() -> WrongClocks:
    return WrongClocks(POLICY)


def said(world: WrongClocks, name: str) -> str:
    return str(world.node(name).beats.clocks_apart(world.clock(name)))


@pytest.mark.parametrize(("days", "words"), [(-9, "9 days behind"), (9, "9 days ahead")])
def test_a_node_is_told_and_so_are_the_others(
    world: WrongClocks, days: int, words: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    wallet = world.make_wallet()
    world.run(ms=10_000)
    assert {said(world, name) for name in world.node_names} == {""}
    world.wrong_ms["node0"] = days * DAY_MS
    for name in ("node0", "node1"):
        world.restart(name)
    world.run(ms=30_000)
    of = "of " if days > 0 else ""
    assert said(world, "node0") == f"this clock is {words} {of}the others: set it"
    assert said(world, "node1") == f"the clock of node0 is {words}: set it there"
    assert not any(peer.hidden for peer in world.node("node1").beats.peers.values())
    alarms = [notice.code for notice in world.seats["node0"].told]
    assert alarms.count("clock-wrong") == 1

    monkeypatch.setattr("assent._client.signing.verdicts.system_clock", lambda: world.now)
    monkeypatch.setattr("assent._client.signing.verdict_words.system_clock", lambda: world.now)
    view = world.request(wallet, payment(wallet))
    world.run(ms=3_000)
    verdicts = Verdicts(world.roster)
    assert f"node0: its clock is {words}; correct it on that device" in verdicts.news(view)
    assert world.run(lambda: view.final is not None)

    world.wrong_ms.clear()
    world.run(ms=10_000)
    assert {said(world, name) for name in world.node_names} == {""}


@pytest.mark.parametrize("days", [-9, 9])
def test_a_coordinator_with_a_wrong_clock_accuses_nobody(world: WrongClocks, days: int) -> None:
    world.make_wallet()
    world.wrong_ms["coord"] = days * DAY_MS
    world.run(ms=30_000)
    words = "9 days ahead" if days > 0 else "9 days behind"
    assert {said(world, name) for name in world.node_names} == {
        f"the clock of coord is {words}: set it there"
    }


@pytest.mark.parametrize("days", [-9, 9])
def test_a_client_is_told_of_its_own_clock(world: WrongClocks, days: int) -> None:
    world.make_wallet()
    world.wrong_ms["client"] = days * DAY_MS
    world.restart("client")
    world.run(ms=5_000)
    found = world.client.clocks_apart(world.clock("client"))
    assert (round(found.own_ms / DAY_MS, 3), found.by) == (days, ("coord",))


def test_most_decide_whose_clock_it_is() -> None:
    assert not str(diagnose_skew({}))
    assert diagnose_skew({"a": MESSAGE_LIFE_MS, "b": -MESSAGE_LIFE_MS}).own_ms == 0
    assert (
        str(diagnose_skew({"a": DAY_MS, "b": 0, "c": 1})) == "the clock of a is 24 hours ahead: set it there"
    )
    assert str(diagnose_skew({"a": 3 * DAY_MS, "b": 0})) == "the clock of a is 3 days ahead: set it there"
    assert (
        str(diagnose_skew({"a": -90 * 60_000}))
        == "this clock is 90 minutes ahead of that of a: set the wrong one"
    )
    assert diagnose_skew({"a": 5 * DAY_MS, "b": 5 * DAY_MS, "c": 0}).own_ms == -5 * DAY_MS


@pytest.mark.parametrize(
    ("ms", "words"),
    [(61_000, "1 minute ahead"), (-2 * 3_600_000, "2 hours behind"), (9 * DAY_MS - 5_000, "9 days ahead")],
)
def test_how_far_is_said_in_the_largest_unit_that_fits(ms: int, words: str) -> None:
    assert format_skew(ms) == words
