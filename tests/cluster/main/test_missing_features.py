"""A node that cannot load a feature fails closed for the wallets that need it, and recovers at a restart."""

import dataclasses
import sys
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.channel_keys import channel_charter
from worlds.channels import Cluster
from worlds.codes import has_code
from worlds.spends import payment
from worlds.world import World

from assent._device.monitoring.checks import _node_faults
from assent._device.notifications.findings import alarm_conditions
from assent.cli.status.status import _lines
from cluster.admin.node_handler import NodeHandler
from cluster.errors import ClusterError, StateError
from cluster.features.channels.feature import CHANNELS
from cluster.features.channels.process.member_watch import MemberWatch
from cluster.features.channels.signer.part import channels_of
from cluster.main.node_features import NODE_FEATURES
from cluster.process.late_imports import LateImports
from cluster.process.ownership import HOME, PACKAGES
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


def broken_member(monkeypatch, world):
    broken = dataclasses.replace(CHANNELS, load=removed)
    monkeypatch.setattr(
        "worlds.world.NODE_FEATURES", [broken if it is CHANNELS else it for it in NODE_FEATURES]
    )
    World.restart(world, "node0")  # without the look at the chain, which needs a member
    return world.node("node0")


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
    status = ask(world, "node0", {"do": "status"})
    assert [notice.code for notice in world.seats["node0"].told].count("restart-needed") == 1
    assert list(_node_faults(status)) == ["restart-needed"]
    assert [condition.message.data.code for condition in alarm_conditions(status, ())] == ["restart-needed"]
    assert any("RESTART NEEDED" in line and "extra" in line for line in _lines(status))
    restart(world, monkeypatch, (*NODE_FEATURES, dataclasses.replace(feature, load=lambda node: Part())))
    assert world.run(lambda: waiting.final is not None)


def test_a_member_without_the_code_of_channels_keeps_its_records_and_its_backup(monkeypatch):
    world = Cluster().open()
    name, wallet = "node0", world.wallet
    backup = ask(world, name, {"do": "backup"}).file
    broken_member(monkeypatch, world)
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


def test_a_member_without_the_code_of_channels_lets_a_node_leave_only_if_it_is_lost(monkeypatch):
    world = Cluster()
    node, leaver = broken_member(monkeypatch, world), (world.seats["node2"].identity.public,)
    with pytest.raises(ValueError, match="restart"):
        node.members.check(SimpleNamespace(removed=leaver, lost=(), stolen=(), wallets=()))
    node.members.check(SimpleNamespace(removed=leaver, lost=leaver, stolen=(), wallets=()))


def test_a_member_without_the_code_of_channels_charges_no_spend_that_may_be_a_claim(monkeypatch):
    world = Cluster()
    node, counted = broken_member(monkeypatch, world), []
    monkeypatch.setattr(node.chain, "_was_requested", lambda *_: False)
    monkeypatch.setattr(node.chain, "_count", lambda *spend: counted.append(spend))
    spends = SimpleNamespace(spends=[SimpleNamespace(txid=bytes(32))])
    news = SimpleNamespace(height=1, wallets={world.wallet.wallet_id: spends})
    node.visited(lambda turn: node.chain.count_spends(news, turn), world.now, bytes(32))
    world.advance(24 * 3_600_000)
    node.tick(world.now, bytes(32))
    assert (counted, list(node.chain._unexplained)) == ([], [bytes(32)])


def test_a_member_whose_watcher_does_not_load_holds_its_channel_wallet(monkeypatch):
    world = Cluster()
    node = world.node("node0")
    monkeypatch.setitem(sys.modules, "cluster.features.channels.process.member_process", None)
    node.parts.guard = LateImports(Path(), []).guarded
    MemberWatch(None, node, b"", None, ExitStack()).look()
    assert node.heads.held(world.wallet.wallet_id).codes == ("restart-needed",)


def test_a_process_that_needs_a_changed_file_exits_with_a_code_that_restarts_it(tmp_path, monkeypatch):
    (source := tmp_path / "replaced").mkdir()
    monkeypatch.syspath_prepend(tmp_path)
    imports = LateImports(tmp_path, ["replaced"])
    (source / "__init__.py").write_text("")
    with pytest.raises(ClusterError, check=has_code("upgraded-on-disk")) as raised, imports.serving():
        __import__("replaced")
    assert raised.value.exit_code == 1


def test_a_node_that_cannot_load_the_rules_of_channels_refuses_to_make_such_a_wallet(monkeypatch):
    world = World()
    monkeypatch.delattr("cluster.features.channels.signer.setup.keygen", raising=False)
    monkeypatch.setitem(sys.modules, "cluster.features.channels.signer.setup.keygen", None)
    view = world.propose(channel_charter(world))
    assert world.run(lambda: bool(view.codes))
    assert view.codes == ("restart-needed",)


def test_a_node_whose_files_were_installed_again_asks_for_a_restart(tmp_path):
    (file := tmp_path / "installed" / "__init__.py").parent.mkdir()
    file.write_text("")
    imports, status = LateImports(tmp_path, ["installed"]), ask(World(), "node0", {"do": "status"})
    assert not imports.is_replaced(str(file)) and not status.missing_code
    file.write_text("RELEASE = 15\n")
    assert list(_node_faults(replace(status, is_replaced=imports.is_replaced(str(file))))) == [
        "restart-needed"
    ]
    assert not LateImports(HOME, PACKAGES).is_replaced()
