# tier: all
"""When a restored member stalls a change of channel members, `status` names a command, and that command works."""

from worlds.channel_changes import Changing, dealt
from worlds.channel_members import HOST
from worlds.channel_returns import roll_back

from assent._client.channels.status.health import health_of
from assent._client.members.news import member_news
from cluster.admin.members.member_views import members_shown
from cluster.protocol.members.nodes import Exit
from lightning.views import Ending

NEW_WORDS, CLOSE = "`assent member replace node1 --new-words`", "`assent channel close ID`"


def with_old_disk():
    cluster = Changing(3, 4).accept()
    disk = list(cluster.seats["node1"].disk)
    assert cluster.be_paid(cluster.invoice(20_000_000))
    return cluster, disk


def restore(cluster, disk):
    roll_back(cluster, "node1", disk)
    cluster.wait(lambda: cluster.member("node1").membership.is_ready)
    assert cluster.be_paid(cluster.invoice(5_000_000))


def advice(cluster):
    news = member_news(members_shown(cluster.roster_store("node0")))
    return " ".join(it.do for it in news if it.code.startswith("resharing"))


def renewal(cluster):
    return cluster.replacement("node1", "renewed", Exit.RENEWED)


def test_a_new_seed_phrase_is_named_where_it_finishes_the_change():
    cluster, disk = with_old_disk()
    restore(cluster, disk)
    cluster.approve(cluster.node_edits("node0"))
    cluster.wait(lambda: members_shown(cluster.roster_store("node0")).resharings[-1].declined)
    assert NEW_WORDS in advice(cluster) and CLOSE not in advice(cluster)
    cluster.replace("node1", "renewed", Exit.RENEWED)
    assert not advice(cluster) and not cluster.channel.must_close


def test_closing_is_named_where_no_proposal_could_finish_it():
    cluster, disk = with_old_disk()
    restore(cluster, disk)
    cluster.approve(cluster.replacement("node3"))
    cluster.admit_node("new")
    cluster.wait(lambda: members_shown(cluster.roster_store("node0")).resharings[-1].declined)
    assert CLOSE in advice(cluster) and NEW_WORDS not in advice(cluster)
    assert not renewal(cluster).wallets
    cluster.close()
    assert cluster.finish().view.ending is Ending.MUTUAL


def test_closing_is_named_for_an_acknowledgement_that_may_never_come():
    cluster = Changing(3, 4).accept()
    edits = cluster.replacement("node3")
    cluster.stop("node3")
    cluster.approve(edits)
    cluster.admit_node("new")
    cluster.wait(lambda: members_shown(cluster.roster_store("node0")).resharings[-1].stage == "counts")
    assert "reach node3" in advice(cluster) and CLOSE in advice(cluster) and "--lost" not in advice(cluster)
    assert not cluster.node_edits("node0").wallets
    cluster.close()
    assert cluster.finish().view.ending is Ending.MUTUAL


def test_a_forced_close_is_named_for_a_hand_over_that_too_few_old_members_can_finish():
    cluster = dealt()
    disk = list(cluster.seats["node2"].disk)
    cluster.show(cluster.withhold(), *cluster.node_names)
    cluster.stop("node3")
    roll_back(cluster, "node2", disk)
    cluster.restart(HOST)
    cluster.settle(20_000)
    wallet = cluster.node("node0").keygen.wallets[cluster.wallet.wallet_id]
    findings = health_of(wallet, cluster.node("node0").roster, cluster.status(), []).findings
    [alarm] = [it for it in findings if it.code == "channel-handover"]
    assert "`assent channel close ID --force`" in alarm.do
    cluster.close(force=True)
    assert cluster.finish().view.ending is Ending.OURS
