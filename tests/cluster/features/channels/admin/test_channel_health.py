# tier: all
"""Status, doctor, the metrics and notifications tell a member's owner and a client what channels need."""

import json
import os
import re
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec import to_builtins
from msgspec.structs import replace
from worlds import paying_host
from worlds.channel_changes import MORE, dealt
from worlds.channel_hosts import Hosts
from worlds.channel_members import HOST
from worlds.channel_returns import longer
from worlds.channels import Cluster
from worlds.control_sockets import answering
from worlds.notified import Notified
from worlds.oracle_members import SMALL, OracleCluster
from worlds.prometheus import REPOSITORY, promtool, values_in

from assent._client.backups.copies import _marker
from assent._client.channels.status.health import health_of, without_host
from assent._client.channels.totals import totals_of
from assent._device.channels import checks as channel_checks
from assent._device.checks import doctor
from assent._device.monitoring import metrics_text
from assent._device.problems import ProblemCode
from assent.cli.commands import run
from assent.events import ignore
from assent.service.events import ChannelsChecked
from assent.service.status import StatusBoard
from cluster.admin.control.channel_replies import ChannelDeadline, ChannelHealth, LateDuty, MemberHeard
from cluster.admin.node_handler import NodeHandler
from cluster.features.channels.admin import findings as channel_findings
from cluster.features.channels.admin import sales, stuck
from cluster.features.channels.admin.figures import missing_sats
from cluster.features.channels.admin.health import member_health
from cluster.features.channels.protocol import false_locks
from cluster.features.channels.protocol.clients import lost_books
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.features.channels.signer.addresses import Listening
from cluster.features.channels.signer.part import channels_of
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.protocol.messages.codec import encode
from cluster.signer.node.owner_commands import QuarantineEnded
from lightning.log.state import State

MINUTES_3 = 180_000


@pytest.fixture(scope="module")
def datadirs(tmp_path_factory):
    root = tmp_path_factory.mktemp("machines")
    write_private(root / "passphrase", b"the passphrase of this device")
    for role in ("node", "client"):
        words = [
            "init",
            "--role",
            role,
            "--name",
            f"{role}0",
            "--network",
            "regtest",
            "--kdf-memory",
            "19",
            "--json",
        ]
        assert (
            run([*words, "--datadir", str(root / role), "--passphrase-file", str(root / "passphrase")]) == 0
        )
    return {role: DataDir(root / role, "regtest") for role in ("node", "client")}


def judge_of(cluster, name):
    judge = cluster.watch.judges[name]
    return getattr(judge, "inner", judge)


def health(cluster, name="node0"):
    return member_health(cluster.node(name), judge_of(cluster, name), cluster.member(name), cluster.now)


def at_client(cluster):
    return health_of(
        cluster.wallet, cluster.roster, cluster.status(), [coin.amount_sats for coin in cluster.coins()]
    )


def found(figures):
    return {finding.code.removeprefix("channel-"): finding.severity for finding in figures.findings}


@contextmanager
def running(cluster, datadir, name="node0"):
    def handle(request):
        handler = NodeHandler(
            cluster.node(name),
            encode(cluster.roster),
            judge_of(cluster, name),
            lambda: cluster.seats[name].disk,
        )
        return handler.handle(request, cluster.now, cluster.entropy())[0]

    with answering(datadir, handle):
        yield


def state_addresses(cluster, *listeners):
    """Do what each member's process does once its sockets are connected."""
    cluster.listen(*listeners)
    endpoints = {cluster.seats[name].identity.public: f"tcp://{name}:7715" for name in listeners}
    for name in cluster.node_names:
        node = cluster.node(name)

        def visit(turn, node=node):
            channels_of(node).addresses.listen(Listening(endpoints.get(node.me, ""), True), turn)
            channels_of(node).addresses.see_links({}, endpoints, ())

        cluster.perform(name, node.visited(visit, cluster.now, cluster.entropy()))
    cluster.run(ms=20_000)


def pass_time(cluster, ms=MINUTES_3):
    cluster.advance(ms - 20_000)
    cluster.mine(0)
    cluster.run(ms=20_000)


def test_a_member_counts_who_is_left_while_the_host_is_dead(datadirs, capsys, tmp_path, monkeypatch):
    cluster, node = Cluster(3, 4).accept(), datadirs["node"]
    assert found(health(cluster)) == {"needs-host": "warning"}
    state_addresses(cluster, "node0", "node1")
    for figures in (health(cluster), at_client(cluster)):
        assert (figures.findings, figures.spare_for_updates, figures.spare_for_exits) == ((), 1, 1)
        assert (figures.needs_host, figures.exit_coins_missing_sats, figures.books[0].locks_left) == (
            "",
            0,
            511,
        )

    cluster.stop("node3")
    pass_time(cluster)
    assert found(health(cluster)) == found(at_client(cluster)) == {"member-silent": "warning"}
    cluster.stop(HOST)
    pass_time(cluster)
    assert found(health(cluster)) == {"host-away": "warning", "member-silent": "warning"}
    assert [member.is_awake for member in health(cluster, "node2").members] == [True, True, True, None]
    cluster.stop("node2")
    pass_time(cluster)

    def types(*words):
        capsys.readouterr()
        run([*words, "--datadir", str(node.root)])
        return capsys.readouterr().out

    notified = Notified(node)
    with running(cluster, node):
        status, report, metrics = types("status"), json.loads(types("doctor", "--json")), metrics_text([node])
        assert notified.alarms() == []
        notified.look(after_s=30)
        told = notified.alarms()
    assert "AT RISK: 2 of 4 members take part, and a forced close needs 3; start" in status
    assert {"channel-exits-stopped", "channel-host-away"} <= {problem["code"] for problem in report["found"]}
    values = values_in(metrics)
    assert (values["channel_spare_members channels exits"], values["channel_member_up node2 channels"]) == (
        -1,
        0,
    )
    assert values["channel_finding channel-exits-stopped critical channels"] == 1
    assert told == ["channel-exits-stopped", "channel-host-away"]
    promtool("check", "metrics", given=metrics.decode())


def test_an_open_htlc_counts_down_to_the_exit_and_one_that_nobody_leads_is_late():
    cluster = paying_host.Payers()
    cluster.network.is_holding = True
    cluster.send_orders(cluster.ordered())
    cluster.wait(lambda: cluster.state.payments and cluster.state.payments[0].parts)
    cluster.run(ms=3_000)
    left = cluster.state.payments[0].parts[0].expiry + 144 - cluster.blocks.tip
    assert health(cluster).deadlines == at_client(cluster).deadlines
    assert health(cluster).deadlines == (ChannelDeadline(cluster.channel_id.hex(), "exit", left),)

    cluster.stop(HOST)
    cluster.mine(left - 13)
    assert "exit-near" not in found(health(cluster))
    cluster.mine()
    assert found(health(cluster))["exit-near"] == "warning"
    cluster.mine(13)
    assert "duty-late" not in found(health(cluster))
    cluster.mine()
    assert health(cluster).late == (LateDuty(cluster.channel_id.hex(), "exit", 2, False),)
    assert found(health(cluster))["duty-late"] == "critical"

    cluster.listen()
    assert cluster.run(lambda: cluster.blocks.mempool, ms=120_000)
    cluster.mine()
    assert not {"duty-late", "exit-near"} & found(health(cluster)).keys()


def test_a_revoked_commitment_shows_the_blocks_left_for_justice():
    cluster = Cluster().accept()
    revoked = cluster.peer.commitment_tx()
    cluster.exchange()
    cluster.stop(HOST)
    cluster.blocks.offer(revoked)
    cluster.mine()
    delay = health(cluster).deadlines[0].blocks
    assert (delay, found(health(cluster))["justice"]) == (1_008, "warning")
    cluster.mine(delay - 144)
    assert {"justice": "critical", "duty-late": "critical"}.items() <= found(health(cluster)).items()
    assert {late.duty for late in health(cluster).late} == {"justice", "to-remote"}

    cluster.advance(MINUTES_3)
    assert found(health(cluster))["no-view"] == "critical"


def test_the_missing_sats_are_exactly_what_mends_the_exit_coins():
    cluster = Cluster().accept()
    cluster.blocks.unspent = {
        key: out for key, out in cluster.blocks.unspent.items() if out.sats == 1_000_000
    }
    cluster.mine()
    missing = health(cluster).exit_coins_missing_sats
    assert missing == at_client(cluster).exit_coins_missing_sats > 0
    assert (found(health(cluster))["exit-coins"], found(at_client(cluster))["exit-coins"]) == (
        "warning",
        "info",
    )
    assert f"{missing:_}sat short" in health(cluster).findings[-1].text

    def lacking(*coins_sats):
        return missing_sats(State(), [cluster.channel], coins_sats, 50_000)

    more = lacking(1_000, 1_000, 1_000)
    assert lacking(1_000, 1_000, 1_000, more) == 0 < lacking(1_000, 1_000, 1_000, more - 1)

    named = cluster.channel.next_signers
    low = replace(
        cluster.channel, next_signers=replace(named, exit_lock=replace(named.exit_lock, number=230))
    )
    status = replace(cluster.status(), state=replace(cluster.status().state, channels=(low,)))
    figures = health_of(cluster.wallet, cluster.roster, status, None)
    assert (figures.books[0].locks_left, found(figures)["book-low"]) == (282, "warning")
    assert "book-low" in [warning.code for warning in totals_of(status, 3).warnings]
    assert found(without_host(cluster.wallet, figures)) == {"host-away": "warning"}


def test_a_restored_member_says_what_it_waits_for_and_its_fellows_do_not_count_it():
    cluster = Cluster(3, 4).accept()
    copy = list(cluster.seats["node0"].disk)
    cluster.exchange()
    cluster.stop(HOST)
    cluster.stop("node0")
    cluster.seats["node0"].disk = copy
    cluster.restart("node0")
    [unfit] = (finding for finding in health(cluster).findings if finding.code == "channel-member-unfit")
    assert "assent quarantine end" in unfit.text
    cluster.answer("node0", QuarantineEnded())
    cluster.listen().run(ms=5_000)
    assert "member-returning" in found(health(cluster))
    assert (health(cluster, "node1").spare_for_updates, health(cluster, "node1").spare_for_exits) == (0, 0)

    cluster.restart(HOST)
    cluster.wait(lambda: cluster.member("node0").membership.is_ready)
    assert "member-returning" not in found(health(cluster))
    assert health(cluster).spare_for_updates == 0, "it vouches again only after two more commitments"
    assert at_client(cluster).spare_for_updates == 0


def test_a_member_without_the_wallets_policy_is_told_how_to_get_it(monkeypatch):
    cluster = Cluster(3, 4).accept()
    assert "member-unfit" not in found(health(cluster))
    for profile in (None, SimpleNamespace(channel_rules=())):
        monkeypatch.setattr(
            type(judge_of(cluster, "node0").profiles), "profile_for", lambda *_, it=profile: it
        )
        [unfit] = (finding for finding in health(cluster).findings if finding.code == "channel-member-unfit")
        assert f"`assent policy set FILE --wallet {cluster.wallet.charter.name}`" in str(unfit)


AWAY = channel_findings.with_findings(ChannelHealth("ln", 2, 3, 1, has_host=False))


def test_a_client_has_the_findings_of_its_wallet_service_or_says_that_it_has_none(datadirs, monkeypatch):
    board, client = StatusBoard(ignore), datadirs["client"]
    monkeypatch.setattr(channel_checks, "stored_channel_wallets", lambda datadir: {"ln": b""})
    [unchecked] = channel_checks.client_problems(client)
    assert (unchecked.code, unchecked.is_reminder) == ("channels-unchecked", True)
    board.report(ChannelsChecked(AWAY))
    with answering(client, lambda request: to_builtins(board.status([], has_coordinator=None))):
        [problem], values = channel_checks.client_problems(client), values_in(metrics_text([client]))
    assert (problem.code, problem.is_reminder) == ("channel-host-away", False)
    assert [key for key in values if key.startswith("channel")] == [
        "channel_finding channel-host-away warning ln",
        "channel_host_up ln",
    ]


def test_without_money_in_channels_every_finding_is_a_reminder():
    members = (MemberHeard("a", True, trouble="no anchor"), MemberHeard("b", True, "refused", behind=3))
    idle = ChannelHealth("ln", 2, 3, 0, members, spare_for_updates=-1, spare_for_exits=0, has_view=False)
    assert set(found(channel_findings.with_findings(idle)).values()) == {"info"}
    assert list(found(channel_findings.with_findings(replace(idle, channels=1)))) == [
        "no-view", "member-unfit", "updates-stopped", "member-behind", "link-down",
    ]  # fmt: skip


def test_every_finding_has_a_code_of_doctor_and_a_row_in_the_manual():
    source = "".join(
        Path(module.__file__).read_text()
        for module in (channel_findings, false_locks, stuck, lost_books, sales, stuck)
    )
    codes = set(re.findall(r'"(channel-[a-z-]+)"', source))
    page = (REPOSITORY / "docs/reference/metrics.md").read_text()
    page = page.partition("## Channel findings")[2].partition("\n## ")[0]
    assert codes == set(re.findall(r"^\| `(channel-[a-z-]+)`", page, re.MULTILINE))
    assert codes == {code for code in ProblemCode if code.startswith("channel-")}


def test_doctor_says_that_the_verified_copy_lacks_a_channel(tmp_path, monkeypatch):
    cluster, datadir, copy = Hosts(), DataDir(tmp_path, "regtest"), tmp_path / "copy.json"
    wallet_id, own = cluster.wallet.wallet_id.hex(), datadir.backup_file("channels")
    node = SimpleNamespace(backup=lambda name: SimpleNamespace(file=cluster.backup().decode()))
    monkeypatch.setattr(doctor, "Node", lambda datadir: node)
    own.parent.mkdir(parents=True)
    _marker(datadir, wallet_id, "outside").write_text(f"{copy}\n")

    def codes():
        return [problem.code for problem in doctor._check_copy(datadir, "channels", wallet_id)]

    copy.write_bytes(cluster.backup())
    assert codes() == []
    cluster.accept()
    assert codes() == ["copy-outdated"]
    copy.write_bytes(cluster.backup())
    assert codes() == []
    copy.rename(own)
    assert codes() == ["copy-outdated"]
    os.utime(own, (0, 0))
    assert codes() == []


def test_a_member_that_does_not_listen_blames_no_other_when_the_coordinators_die():
    cluster = Cluster(3, 4)
    state_addresses(cluster, "node0", "node1")
    pass_time(cluster)
    cluster.stop(HOST)
    cluster.advance(40_000)
    for _ in range(30):
        cluster.run(ms=1_000)
        assert health(cluster, "node2").members[3].is_awake is not False


def test_an_accepted_htlc_on_chain_has_a_deadline_and_a_close_without_coins_is_at_risk():
    cluster = Cluster().accept()
    invoice = cluster.invoice(50_000_000)
    cluster.tamper = lambda member, order, reply: None if isinstance(order, AskPreimage) else reply
    cluster.peer.pay(invoice.invoice, cluster.blocks.tip + 147)
    cluster.wait(lambda: cluster.member("node0").membership.state.accepted)
    cluster.blocks.unspent = {
        key: out for key, out in cluster.blocks.unspent.items() if out.sats == 1_000_000
    }
    cluster.close(force=True)
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.stop(HOST)
    commitment, cluster.blocks.offer = dict(cluster.blocks.mempool), lambda tx: None
    cluster.blocks.mempool = {}
    cluster.mine(3)
    cluster.run(ms=1_000)
    assert found(health(cluster))["at-risk"] == "critical"

    cluster.blocks.mempool = commitment
    cluster.mine()
    [deadline] = health(cluster).deadlines
    assert (deadline.kind, found(health(cluster))["claim-deadline"]) == ("claim", "warning")
    cluster.mine(deadline.blocks - 12)
    assert found(health(cluster))["claim-deadline"] == "critical"


@MORE
def test_a_hand_over_is_a_warning_until_the_new_members_have_resumed():
    cluster = dealt()
    cluster.show(cluster.withhold(), *cluster.node_names)
    assert found(health(cluster))["handover"] == found(health(cluster, "new"))["handover"] == "warning"
    cluster.restart(HOST)
    assert "handover" not in found(health(cluster.resume()))


@longer
def test_a_member_that_watches_by_oracles_says_what_it_cannot_check_and_when_too_few_can_broadcast(tmp_path):
    cluster = OracleCluster(tmp_path)
    try:
        cluster.accept()
        assert found(health(cluster, SMALL))["oracle-keys"] == "info"
        assert "oracle-keys" not in found(health(cluster))
        before, offers = health(cluster, SMALL).view_concerns, cluster.small.chain.offers
        offers[cluster.node("node1").me] = replace(offers[cluster.node("node1").me], has_backend=False)
        after = health(cluster, SMALL)
        [new] = set(after.view_concerns) - set(before)
        assert "need a chain backend" in new.text and found(after)["view-weak"] == "warning"
    finally:
        cluster.end()
