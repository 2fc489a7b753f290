# tier: all
"""A recovery from one wallet's backup names the node's other wallets."""

from worlds.nodes import OPEN
from worlds.seeded import SeededNodeWorld, recovered

from assent._device.recover.events import OtherWallets


def test_a_recovery_names_the_wallets_whose_backups_were_not_given(tmp_path, monkeypatch):
    monkeypatch.setattr("cluster.protocol.roster.roster.WORDS_MEMORY_BYTES", 64 * 1024)
    world = SeededNodeWorld()
    world.make_wallet(1, "second")
    world.settle(6_000)
    world.change_nodes(world.node_edits("node0"), OPEN, "node0", "node1")
    for name in ("vault", "second"):
        (tmp_path / name).write_bytes(world.backup("node1", name))

    def named(*given):
        events, root = [], tmp_path / str(len(given))
        root.mkdir(mode=0o700)
        recovered(root, "node", "node1", *(tmp_path / name for name in given), progress=events.append)
        return [event.wallets for event in events if isinstance(event, OtherWallets)]

    assert named("vault") == [("second",)]
    assert named("vault", "second") == []
