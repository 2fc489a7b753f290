"""A node seals its suspensions for a recovery, and a restored suspension can be ended."""

from __future__ import annotations

from types import SimpleNamespace

from worlds.members import DAY_MS
from worlds.nodes import OPEN, NodeWorld

from cluster.admin.status.node_facts import backup_file_of
from cluster.protocol.messages.codec import encode
from cluster.protocol.wallets.backup import read_backup
from cluster.protocol.wallets.backup_channels import channels_in, settings_in
from cluster.signer.node.recovery.recovering import newest_settings, settings_records


def made() -> NodeWorld:
    world = NodeWorld(OPEN, people={"eva": ("treasurer",)})
    world.make_wallet()
    return world


def backup(world: NodeWorld, name: str = "node0") -> bytes:
    world.settle()
    node = world.node(name)
    [plan] = node.keygen.plans.values()
    return backup_file_of(node, node.judge, encode(world.roster), plan).file.encode()


def opened(world: NodeWorld, name: str, *files: bytes):
    vault = world.node(name).vault
    keys = SimpleNamespace(secrets=vault.secrets, sealing_key=lambda: vault.sealing_key)
    return newest_settings(map(settings_in, files), keys)


def test_a_node_with_defaults_seals_no_settings() -> None:
    world = made()
    assert settings_in(backup(world)) == b""
    assert not any(record.kind == "settings-kept" for record in world.seats["node0"].disk)


def test_only_the_node_opens_its_settings_and_the_newest_copy_counts() -> None:
    world = made()
    plain = backup(world)
    world.suspend("eva", "node0")
    stale = backup(world)
    world.restart("node0")
    assert backup(world) == stale
    world.propose_members("node0", world.edits(resumed=["eva"]))
    world.wait(2 * DAY_MS)
    newest = backup(world)
    assert opened(world, "node0", plain, stale)[0].suspended == (world.key("eva"),)
    assert (
        opened(world, "node0", newest, stale)[0].suspended
        == opened(world, "node0", stale, newest)[0].suspended
        == ()
    )
    assert opened(world, "node1", stale) == (None, b"")
    assert read_backup(stale)[0] == read_backup(plain)[0] and channels_in(stale) == ([], 0)


def test_a_restored_node_ends_its_suspensions_without_any_other_device() -> None:
    world = made()
    before, everybody = list(world.seats["node0"].disk), ("node1", "node2", "coord", "client", "eva")
    for member in everybody:
        world.suspend(member, "node0")
    restored = settings_records(*opened(world, "node0", backup(world)), world.now.wall_ms)
    for name in ("node0", "node1", "node2", "coord"):
        world.stop(name)
    world.seats["node0"].disk = before + restored
    world.restart("node0")
    assert len(world.node("node0").judge.suspensions.keys) == len(everybody)
    world.propose_members("node0", world.edits(resumed=everybody))
    world.wait(14 * DAY_MS)
    assert not world.node("node0").judge.suspensions.keys
