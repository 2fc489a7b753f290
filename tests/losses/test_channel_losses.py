"""The table of what a channel wallet can lose names real tests. The one loss that has none elsewhere is here."""

import re

import pytest
from e2e.tour import REPOSITORY
from worlds.channel_members import made
from worlds.channel_returns import roll_back
from worlds.channels import Cluster


def test_every_row_about_channels_names_a_test_that_exists():
    page = (REPOSITORY / "docs/what-can-be-lost.md").read_text()
    [section] = re.findall(r"^## Lightning channels\n(.*?)^## ", page, re.MULTILINE | re.DOTALL)
    rows = [row for row in section.splitlines() if row.startswith("| ") and not row.endswith("| test |")]
    code = "\n".join(path.read_text() for path in (REPOSITORY / "tests").rglob("test_*.py"))
    assert len(rows) >= 10
    for row in rows:
        named = re.findall(r"`(test_\w+|tests/[\w/]+\.py)`", row.rsplit("|", 2)[1])
        assert named, row
        assert [
            name for name in named if f"def {name}(" not in code and not (REPOSITORY / name).exists()
        ] == []


@pytest.mark.slow
def test_two_lost_members_of_a_3_of_4_cannot_exit_but_sweep_the_peers_close():
    cluster = Cluster(3, 4).accept()
    before_sats = cluster.balance_sats()
    for name in ("node2", "node3"):
        roll_back(cluster, name, made(3, 4)[0][name][0])
    cluster.close(force=True)
    cluster.run(ms=20_000)
    assert not cluster.blocks.mempool and not cluster.member("node3").membership.is_ready

    cluster.blocks.offer(cluster.peer.commitment_tx())
    cluster.mine()
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine()
    assert cluster.balance_sats() > before_sats + 295_000
