"""A member's owner learns that a closed channel still needs the node."""

from worlds.channels import Cluster
from worlds.controlled import call

from assent.cli.status.member_status import channel_lines
from cluster.admin.control.requests import GetStatus


def status(cluster):
    [member] = call(cluster, "node0", GetStatus()).channels
    return "\n".join(channel_lines(member))


def test_the_status_says_to_keep_the_node_on_until_the_coins_are_swept():
    cluster = Cluster().accept()
    assert "keep this node on" not in status(cluster)
    cluster.close(force=True)
    cluster.run(ms=10_000)
    cluster.mine(8)
    cluster.run(ms=10_000)
    assert "closed, " in status(cluster)
    assert "300_000sat not yet back in the wallet, so keep this node on" in status(cluster)
    cluster.mine(cluster.shown().view.sweep_height - cluster.blocks.tip)
    cluster.finish()
    assert "keep this node on" not in status(cluster)
