"""Without a name, a freeze and a thaw cover every wallet: old and new ones, and those for channels."""

import json
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from msgspec.structs import replace
from worlds.channel_keys import channel_charter, equip
from worlds.homely import AT_NODE, PASS, Home
from worlds.other_release import restart_as
from worlds.policed import FRIENDS, PolicedWorld

import assent
from assent._client.rescue import freezes
from assent._device.members.thefts import secure_wallets
from assent._device.members.voters import NodeVoter
from assent.cli.commands import run
from assent.node import Node
from cluster.admin.node_handler import NodeHandler
from cluster.errors import PeerError, StateError
from cluster.process.device_connection import PersonConnection
from cluster.protocol.messages.release import RELEASE

ALL = {"vault", "successor", "channels", "shop"}
DAY_MS = 86_400_000


@pytest.fixture
def home(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(freezes, "RECEIPTS_S", 0)
    home = Home.make(tmp_path, FRIENDS, people={"ann": ("board",)})
    world = home.world
    world.make_wallet(1, "successor")
    equip(world)
    world.charter = lambda index, name: channel_charter(world, index, name)
    world.make_wallet(2, "channels")
    world.make_wallet(3, "shop")
    world.run(ms=6_000)
    with home.running():
        yield home


def frozen(world, name="node0"):
    node = world.node(name)
    return {wallet.charter.name for key, wallet in node.keygen.wallets.items() if node.judge.frozen(key)}


def test_the_commands_cover_every_wallet_and_a_name_says_what_it_leaves(home, capsys):
    assert run(["freeze", "--wallet", "vault", *AT_NODE]) == 0
    warning = capsys.readouterr().err
    assert frozen(home.world) == {"vault"} and all(name in warning for name in ALL - {"vault"})
    assert run(["freeze", "--json", *AT_NODE]) == 0
    assert set(json.loads(capsys.readouterr().out)["wallets"]) == frozen(home.world) == ALL
    assert run(["freeze", *AT_NODE]) == 3
    assert run(["thaw", "--wallet", "shop", *AT_NODE, *PASS]) == 0
    assert frozen(home.world) == ALL - {"shop"}
    assert run(["thaw", *AT_NODE, *PASS]) == 0
    assert not frozen(home.world)


@pytest.mark.parametrize("kind", [assent.Node, Node], ids=["program", "control verb"])
def test_a_freeze_everywhere_that_is_used_up_for_one_wallet_holds_up_no_other(home, kind):
    node, sign = kind(home.datadir), home.world.seats["node0"].identity.sign
    node.freeze("vault", everywhere_ms=DAY_MS)
    assert node.freeze().frozen and frozen(home.world) == ALL
    assert not node.thaw("", sign).frozen and not frozen(home.world)
    with pytest.raises(StateError) if kind is assent.Node else nullcontext():
        node.freeze(everywhere_ms=DAY_MS)
    home.world.run(ms=1_000)
    assert frozen(home.world) == frozen(home.world, "node1") == ALL


@pytest.mark.parametrize("older", [["node2"], ["coord", "node2"]])
def test_an_owner_is_told_to_freeze_at_a_node_that_another_release_keeps_from_it(home, capsys, older):
    restart_as(home.world, *older, release=15)
    assert run(["freeze", "--everywhere", *AT_NODE]) == 0
    *_, line, advice = capsys.readouterr().err.splitlines()
    assert f"{older[0]} runs 0.15 or earlier and" in line
    assert "run `assent freeze` on" in advice and "node2" in advice


def test_a_running_node_of_a_newer_release_is_frozen_and_its_directory_left_alone(home):
    home.datadir.release_file.write_text(f"0.{RELEASE + 1}\n")
    with home.datadir.config_file.open("a") as config:
        config.write("a_later_setting: true\n")
    before = {file: file.read_bytes() for file in home.datadir.root.rglob("*") if file.is_file()}
    assert run(["freeze", "--everywhere", *AT_NODE]) == 0
    assert frozen(home.world) == ALL
    assert {file: file.read_bytes() for file in home.datadir.root.rglob("*") if file.is_file()} == before


def test_a_thawed_node_does_not_call_its_wallet_frozen_everywhere(home, capsys):
    home.world.stop("node2")
    assert run(["freeze", "--everywhere", *AT_NODE]) == run(["thaw", *AT_NODE, *PASS]) == 0
    capsys.readouterr()
    assert run(["status", *AT_NODE]) == 0
    shown = capsys.readouterr().out
    assert "frozen" not in shown.lower() and "no answer yet from" in shown


def test_a_thaw_leaves_another_nodes_freeze_of_all_wallets(home):
    freeze_as_a_phone(home.world, "node1")
    assert run(["freeze", "--everywhere", *AT_NODE]) == run(["thaw", *AT_NODE, *PASS]) == 0
    assert frozen(home.world) == ALL


def approve_through(world, wait, monkeypatch):
    connection = SimpleNamespace(
        person=world.person("ann"),
        rounds=lambda: range(1),
        send=lambda step: world.perform("ann", step),
        wait=wait,
    )
    monkeypatch.setattr(freezes, "now", lambda: world.now)
    monkeypatch.setattr("assent.cli.emergency.freeze.read_role", lambda datadir: "person")
    monkeypatch.setattr("assent.cli.emergency.freeze.as_person", lambda call: nullcontext(connection))


def test_an_approver_asks_for_every_wallet_before_waiting_for_a_silent_node(home, monkeypatch):
    world, asked = home.world, set()

    def wait(until, timeout_s, any_release=False):
        asked.add(len(world.person("ann").freezes.views))
        world.run(until, ms=2_000)

    approve_through(world, wait, monkeypatch)
    world.stop("node2")
    assert run(["freeze", *AT_NODE]) == 0
    assert (frozen(world, "node1"), asked) == (ALL, {1})


@pytest.mark.parametrize("knows_wallets", [True, False])
def test_an_approver_of_another_release_freezes_and_sees_the_receipts(
    home, monkeypatch, capsys, knows_wallets
):
    world = home.world
    if knows_wallets:
        world.perform("ann", world.person("ann").look(set(), world.now, world.entropy()))
        world.run(ms=2_000)
    restart_as(world, "ann")

    def wait(until, timeout_s, any_release=False):
        if not any_release:
            raise PeerError("another release")
        world.run(until, ms=2_000)

    approve_through(world, wait, monkeypatch)
    assert run(["freeze", *AT_NODE]) == 0
    shown = capsys.readouterr().err
    assert frozen(world, "node1") == ALL and "node1: frozen" in shown and "; upgrade coord" in shown


def test_a_theft_freezes_every_wallet_before_waiting_for_the_stolen_node(home, monkeypatch):
    seen = []
    monkeypatch.setattr(
        freezes, "time", SimpleNamespace(monotonic=lambda: seen.append(frozen(home.world)) or 0)
    )
    voter = NodeVoter(Node(home.datadir), lambda: home.world.seats["node0"].identity.sign)
    assert {wallet.name for wallet in secure_wallets(voter, ["node2"])} == seen[0] == ALL


def world_with_a_phone():
    """node3 has no share of the channel wallet."""
    world = PolicedWorld(FRIENDS, 2, 4)
    world.make_wallet()
    equip(world)
    charter = channel_charter(world)
    world.charter = lambda index, name: replace(charter, members=charter.members[:3])
    world.make_wallet(1, "channels")
    return world


def freeze_as_a_phone(world, name):
    node = world.node(name)
    handler, request = NodeHandler(node, b"", node.judge), {"do": "freeze", "everywhere_ms": DAY_MS}
    world.perform(name, handler.handle(request, world.now, world.entropy())[1])
    world.run(ms=1_000)


def test_a_node_without_a_share_of_the_channel_wallet_freezes_it_at_its_members():
    world = world_with_a_phone()
    world.stop("node1")
    freeze_as_a_phone(world, "node3")
    assert (frozen(world, "node3"), frozen(world)) == ({"vault"}, {"vault", "channels"})
    for name in ("coord", "node3", "node1"):
        world.restart(name)
    world.run(ms=40_000)
    assert frozen(world, "node1") == {"vault", "channels"}


@pytest.mark.parametrize("any_release", [False, True])
def test_only_a_freeze_waits_for_a_coordinator_of_another_release(any_release):
    seconds, connection = [0], object.__new__(PersonConnection)

    def run_until(until):
        while not until():
            seconds[0] += 1

    world = PolicedWorld(FRIENDS, people={"ann": ("board",)})
    restart_as(world, "ann")
    coordinator = world.roster.coordinators[0]
    vars(connection).update(
        _machine=world.person("ann"),
        _entries={coordinator.identity: coordinator},
        _endpoints={coordinator.identity: Mock()},
        _driver=SimpleNamespace(run=run_until),
        _clock_s=lambda: seconds[0],
        _link_delay_s=0,
        meanwhile=None,
    )
    with nullcontext() if any_release else pytest.raises(PeerError):
        assert connection.wait(lambda: seconds[0] == 5, 15, any_release=any_release)
