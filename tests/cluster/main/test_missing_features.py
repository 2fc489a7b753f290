"""A node that cannot load a feature fails closed for the wallets that need it, and recovers at a restart."""

import dataclasses
import sys

import pytest
from worlds.channels import Cluster
from worlds.codes import has_code
from worlds.spends import payment
from worlds.world import World

from cluster.admin.node_handler import NodeHandler
from cluster.errors import StateError
from cluster.features.channels.feature import CHANNELS
from cluster.features.channels.signer.part import channels_of
from cluster.main.loading_node import NODE_FEATURES
from cluster.process.late_imports import LateImports
from cluster.protocol.machine.parts import Feature, Part, Parts
from cluster.protocol.messages.codec import encode


def removed(node):
    raise ImportError("removed by an upgrade")


def ask(world, name, request):
    node = world.node(name)
    return NodeHandler(node, encode(world.roster), node.judge).handle(request, world.now, bytes(32))[0]


def restart(world, monkeypatch, features):
    monkeypatch.setattr("worlds.world.NODE_FEATURES", features)
    for name in world.node_names:
        world.restart(name)


def test_only_the_wallet_that_needs_a_missing_feature_waits_and_it_signs_after_a_restart(monkeypatch):
    world = World()
    needy, other = world.make_wallet(), world.make_wallet(1, "other")
    feature = Feature("extra", removed, lambda node, wallet_id: wallet_id == needy.wallet_id)
    restart(world, monkeypatch, (*NODE_FEATURES, feature))
    waiting, signed = (world.request(wallet, payment(wallet)) for wallet in (needy, other))
    assert world.run(lambda: signed.final is not None)
    assert not world.run(lambda: waiting.final is not None, ms=20_000)
    tickets = [world.node(name).ticket(waiting.subject.request_id) for name in world.node_names]
    assert {ticket.judgement.codes for ticket in tickets} == {("restart-needed",)}
    assert [alarm.code for alarm in ask(world, "node0", {"do": "status"}).heads.alarms] == ["restart-needed"]
    restart(world, monkeypatch, (*NODE_FEATURES, dataclasses.replace(feature, load=lambda node: Part())))
    assert world.run(lambda: waiting.final is not None)


def test_a_member_without_the_code_of_channels_keeps_its_records_and_its_backup(monkeypatch):
    world = Cluster().open()
    name, wallet = world.node_names[0], world.wallet
    backup = ask(world, name, {"do": "backup"}).file
    broken = dataclasses.replace(CHANNELS, load=removed)
    monkeypatch.setattr(
        "worlds.world.NODE_FEATURES", [broken if it is CHANNELS else it for it in NODE_FEATURES]
    )
    World.restart(world, name)  # without the look at the chain, which needs a member
    assert world.node(name).heads.held(wallet.wallet_id).codes == ("restart-needed",)
    world.snapshot(name)
    assert "snapshot" not in {record.kind for record in world.seats[name].disk}
    with pytest.raises(StateError, check=has_code("restart-needed")):
        ask(world, name, {"do": "backup"})
    monkeypatch.undo()
    world.restart(name)
    assert channels_of(world.node(name)).has_channels(wallet.wallet_id)
    assert ask(world, name, {"do": "backup"}).file == backup
    world.snapshot(name)
    assert "snapshot" in {record.kind for record in world.seats[name].disk}


def test_a_feature_whose_file_changed_on_disk_is_not_loaded_and_not_tried_again(tmp_path, monkeypatch):
    source = tmp_path / "upgraded" / "__init__.py"
    source.parent.mkdir()
    source.write_text("")
    monkeypatch.syspath_prepend(tmp_path)
    guard, attempts = LateImports(tmp_path, ["upgraded"]).guarded, []
    source.write_text("RELEASE = 15\n")

    def load(machine):
        attempts.append(machine)
        __import__("upgraded")
        return Part()

    parts = Parts("node", [Feature("extra", load, lambda node, wallet_id: wallet_id == b"a")], guard)
    for _ in range(2):
        parts.load_needed([b"a", b"b"])
    assert (attempts, parts.loaded, parts.lacks(b"a"), parts.lacks(b"b")) == (["node"], {}, True, False)
    assert "upgraded" not in sys.modules


def test_another_fault_of_a_loading_feature_is_not_hidden():
    def load(machine):
        raise StateError("the disk is full", code="storage-failed")

    with pytest.raises(StateError, check=has_code("storage-failed")):
        Parts("node", [Feature("extra", load)]).load_needed()
