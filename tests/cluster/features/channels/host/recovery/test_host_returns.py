# tier: all
"""The host brings a restored member back by itself, and upgrades the log for that only if every member allows it."""

from msgspec.structs import replace
from worlds.channel_members import HOST, made
from worlds.channel_returns import longer, roll_back
from worlds.channels import Cluster, under_rules_3

from cluster.features.channels.protocol.members.handover import PastPage
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.log.steps import Back, Take
from lightning.views import Ending


class Restoring(Cluster):
    @property
    def records(self):
        return self.hosted().parts.records

    def restore(self, name):
        """Give a member the disk that it had before any channel."""
        roll_back(self, name, made(self.t, len(self.node_names))[0][name][0])

    def wait_until_back(self, name):
        self.wait(lambda: self.member(name).membership.is_ready and self.hosted().parts.log.is_working)


def test_a_restored_member_comes_back_and_later_stands_in_for_payments_and_an_exit():
    cluster = Restoring(3, 4).accept()
    before_sats = cluster.balance_sats()
    cluster.restore("node3")
    cluster.wait_until_back("node3")

    # It may not vouch yet, so the channel waits for the sleeper, and does not close.
    cluster.stop("node0")
    cluster.run(ms=20_000)
    cluster.peer.add(5_000_000)
    cluster.run(ms=5_000)
    assert cluster.channel.ours[-1].number == 0 and cluster.shown().trouble.reason.endswith("node0")
    cluster.restart("node0")
    cluster.wait(lambda: cluster.peer.is_quiet)

    cluster.stop("node0")
    cluster.run(ms=20_000)
    assert isinstance(cluster.be_paid(cluster.invoice(50_000_000))[0], bytes)
    assert cluster.close(force=True).refused is None
    assert cluster.finish().view.ending is Ending.OURS
    assert cluster.balance_sats() > before_sats + 340_000


@longer
def test_no_certificate_closes_a_channel_because_a_restored_member_answered_in_place_of_a_sleeper():
    cluster = Restoring(3, 4).accept()
    cluster.restore("node2")
    cluster.wait_until_back("node2")
    cluster.run(ms=1_000)
    cluster.peer.add(5_000_000)
    cluster.wait(
        lambda: cluster.records.pending and any(isinstance(s, Take) for s in cluster.records.pending.steps)
    )
    cluster.stop("node3")
    cluster.run(ms=40_000)
    assert cluster.records.pending is not None
    cluster.restart("node3")
    cluster.wait(lambda: cluster.peer.is_quiet)
    assert not cluster.channel.must_close


def test_where_all_members_are_needed_the_channels_close_with_the_peer_and_new_ones_open():
    cluster = Restoring(books=2).accept()
    before_sats = cluster.balance_sats()
    cluster.restore("node2")
    # The member is lost again while its first `back` entry is in flight, which only it can complete.
    cluster.wait(lambda: cluster.records.pending and isinstance(cluster.records.pending.steps[-1], Back))
    cluster.stop("node2")
    cluster.run(ms=1_000)
    cluster.restore("node2")
    cluster.wait_until_back("node2")
    assert [each.count for each in cluster.records.state.returns] == [2]
    assert "new ones can be opened" in next(
        n.text for n in cluster.seats["node2"].told if n.code == "channel-back"
    )
    shown = cluster.wait_for(ChannelPhase.CLOSING)
    assert "closes by itself because a member was restored" in shown.trouble.reason
    assert cluster.finish().view.ending is Ending.MUTUAL
    assert cluster.balance_sats() > before_sats + 299_000

    cluster.peer = type(cluster.peer)()
    cluster.cut()
    cluster.accept().exchange()
    assert cluster.shown().trouble is None and not cluster.channel.must_close


def test_a_restored_member_gets_the_old_htlc_outputs_but_not_those_that_one_member_makes_up():
    cluster = Restoring(3, 4).accept()
    cluster.be_paid(cluster.invoice(20_000_000))
    cluster.exchange()
    revoked = range(cluster.channel.theirs[0].number)

    def past(name):
        return [cluster.member(name).claiming.past.of(cluster.channel_id, number) for number in revoked]

    def lie(member, order, reply):
        if member or not isinstance(reply, PastPage):
            return reply
        page = replace(reply, outputs=((0, ((True, bytes(32), 1),) * 2),))
        return replace(page, signature=cluster.seats["node0"].identity.sign(page.message(cluster.group, b"")))

    cluster.tamper = lie
    cluster.restore("node3")
    cluster.wait_until_back("node3")
    cluster.run(ms=3_000)
    assert any(past("node1")) and past("node3") == past("node1")


@longer
def test_the_pages_are_passed_again_if_a_member_that_reports_gave_none(monkeypatch):
    monkeypatch.setattr("cluster.features.channels.host.recovery.reminding.RETRY_MS", 25_000)
    cluster = Restoring(3, 4).accept()
    cluster.be_paid(cluster.invoice(20_000_000))
    cluster.exchange()
    revoked, silent = range(cluster.channel.theirs[0].number), {2}

    def past(name):
        return [cluster.member(name).claiming.past.of(cluster.channel_id, number) for number in revoked]

    def withhold(member, order, reply):
        if member == 1 or not isinstance(reply, PastPage):
            return reply
        if member:
            return None if member in silent else reply
        page = replace(reply, outputs=())
        return replace(page, signature=cluster.seats["node0"].identity.sign(page.message(cluster.group, b"")))

    cluster.tamper = withhold
    cluster.restore("node3")
    cluster.wait_until_back("node3")
    cluster.run(ms=20_000)
    assert not any(past("node3"))
    silent.clear()
    assert cluster.run(lambda: any(past("node3")), ms=15_000) and past("node3") == past("node1")


def test_a_restored_member_of_a_2_of_3_completes_the_upgrade_and_comes_back():
    with under_rules_3():
        cluster = Restoring().accept()
        cluster.run(ms=35_000)
        cluster.stop(HOST)
        cluster.restore("node2")
    cluster.restart(HOST)
    cluster.wait_until_back("node2")
    assert cluster.member("node2").membership.state.rules == 4
