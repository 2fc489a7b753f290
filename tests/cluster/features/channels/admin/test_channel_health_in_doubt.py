"""Monitoring stays loud while coins are at risk and its own knowledge is partial or old, and quiet about dust."""

from functools import partial
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from msgspec.structs import replace
from worlds.channel_changes import MORE, dealt
from worlds.channel_hosts import OWN_KEYS, Hosts
from worlds.channel_members import HOST
from worlds.channels import Cluster
from worlds.nested import fresh

from assent._client.channels.status.health import health_of, without_host
from assent._device.channels.checks import channel_problems
from assent._device.notifications.findings import alarm_conditions
from assent.events import ignore
from assent.service import channels, status
from assent.service.events import ChannelsChecked
from cluster.admin.control.channel_replies import ChannelHealth
from cluster.errors import PeerError
from cluster.features.channels.admin import figures as channel_figures
from cluster.features.channels.admin import health as channel_health
from cluster.features.channels.admin.findings import with_findings
from cluster.features.channels.protocol.clients.host_requests import RecoverChannels
from cluster.features.channels.protocol.clients.payments import NewInvoice
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.features.channels.signer.recovery.backups import notes_record
from cluster.protocol.records.channel.channels import ChannelEntryRecord, ChannelStateRecord, ChannelsUnproven
from cluster.protocol.records.table import note, read
from curve import SecretScalar
from lightning.log.state import Stage
from lightning.preimages import make_invoice_lock

WELL = ChannelHealth("ln", 2, 3, 1, has_host=True)
AWAY = with_findings(replace(WELL, has_host=False))


def health(cluster, name="node0"):
    judge = cluster.watch.judges[name]
    judge = getattr(judge, "inner", judge)
    return channel_health.member_health(cluster.node(name), judge, cluster.member(name), cluster.now)


def found(figures):
    return {finding.code.removeprefix("channel-"): finding.severity for finding in figures.findings}


# Members.


def test_after_the_loss_of_all_records_an_open_channel_is_critical_until_its_coins_are_back():
    cluster = Hosts().open()
    cluster.run(ms=6_000)
    backup = cluster.backup()
    for name in (*cluster.node_names, *OWN_KEYS):
        cluster.stop(name)
    for name in (*cluster.node_names, HOST):
        cluster.recover(name, backup)
    cluster.wait(lambda: cluster.running_host(HOST))
    cluster.run(ms=6_000)
    assert (health(cluster).channels, found(health(cluster))["exits-stopped"]) == (1, "critical")

    cluster.about_host(RecoverChannels())
    for _ in ("the peer's commitment", "the sweep"):
        cluster.wait(lambda: cluster.blocks.mempool)
        assert found(health(cluster))["exits-stopped"] == "critical"
        cluster.mine()
    assert [code for code, severity in found(health(cluster)).items() if severity != "info"] == ["unknown"]


@MORE
def test_a_member_that_loses_its_log_after_a_change_of_members_has_not_left():
    cluster = dealt().resume()
    cluster.run(ms=6_000)
    seat, kept = cluster.seats["new"], cluster.member("node0").hosts.kept
    for name in (HOST, "new"):
        cluster.stop(name)
    seat.disk = [it for it in seat.disk if not isinstance(read(it), ChannelEntryRecord | ChannelStateRecord)]
    seat.disk += [
        note(body, cluster.wallet.wallet_id) for body in (notes_record(kept, 0), ChannelsUnproven(0))
    ]
    cluster.restart("new")
    assert cluster.member("new").membership.state.height == 0
    assert health(cluster, "new").channels == 1


def closed_with_an_accepted_htlc(msat):
    """Return a cluster whose only money is an accepted HTLC on the peer's mined commitment, and its preimage."""
    cluster, entropy = Cluster().accept(push_msat=0), fresh()
    preimage = SecretScalar.derive("assent/channel/preimage", entropy, cluster.group.key).expose()
    cluster.tamper = lambda member, order, reply: None if isinstance(order, AskPreimage) else reply
    cluster.new_invoice = lambda *_, **__: NewInvoice(
        make_invoice_lock(cluster.group.key, msat, entropy), cluster.now_s, 3_600, ""
    )
    cluster.peer.pay(cluster.invoice(msat).invoice, cluster.blocks.tip + 147)
    cluster.wait(lambda: cluster.member("node0").membership.state.accepted)
    cluster.stop(HOST)
    cluster.blocks.offer(cluster.peer.commitment_tx())
    cluster.mine()
    return cluster, bytes(preimage)


def test_a_payment_whose_preimage_is_withheld_keeps_its_deadline_in_a_channel_without_a_balance(monkeypatch):
    cluster, _ = closed_with_an_accepted_htlc(50_000_000)
    state, rule = cluster.member("node0").membership.state, Mock(wraps=channel_figures.overdue)
    monkeypatch.setattr(channel_figures, "overdue", rule)
    assert channel_figures.exit_height(state, state.channels[0]) == state.accepted[0].parts[0].expiry - 48
    assert rule.call_count <= 3, "a node computes this for every channel in its main loop"

    [deadline] = health(cluster).deadlines
    cluster.mine(deadline.blocks - 12)
    assert found(health(cluster)).get("claim-deadline") == "critical"
    cluster.mine(12)
    assert health(cluster).channels == 0


def test_an_htlc_too_small_for_an_exit_raises_no_alert_while_its_claim_waits_for_low_fees():
    cluster, preimage = closed_with_an_accepted_htlc(2_500_000)
    claiming = cluster.member("node0").claiming
    before = health(cluster).deadlines
    keep = partial(claiming.keep_preimages, [preimage])
    cluster.perform("node0", cluster.node("node0").visited(keep, cluster.now, cluster.entropy()))
    cluster.mine(200)
    assert claiming.look().pricings(cluster.channel_id)
    assert (before, health(cluster).deadlines, health(cluster).late) == ((), (), ())


# Clients.


def test_a_client_counts_a_channel_whose_funding_is_not_yet_deep():
    cluster = Cluster().open()
    shown = cluster.status()
    pending = replace(shown.state, channels=(replace(cluster.channel, stage=Stage.FUNDING),))
    figures = health_of(cluster.wallet, cluster.roster, replace(shown, state=pending, channels=()), None)
    assert found(without_host(cluster.wallet, figures)) == {"host-away": "warning"}


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now_s=0.0)
    monkeypatch.setattr(status, "time", SimpleNamespace(monotonic=lambda: clock.now_s))
    return clock


def test_the_service_does_not_repeat_old_figures_while_the_host_refuses_or_its_thread_fails(clock):
    board = status.StatusBoard(ignore)
    board.report(ChannelsChecked(WELL))
    clock.now_s = 100
    assert board.channels() == (WELL,)
    clock.now_s = 130
    [old] = board.channels()
    assert (old.has_host, found(old)) == (None, {"channels-unchecked": "warning"})
    assert [problem.is_reminder for problem in channel_problems([old])] == [False]
    board.report(ChannelsChecked(WELL))
    assert board.channels() == (WELL,)


def test_a_service_that_never_reaches_the_host_says_so(clock, monkeypatch, tmp_path):
    board = status.StatusBoard(ignore)
    wallet = SimpleNamespace(charter=SimpleNamespace(name="ln"), wallet=SimpleNamespace(may_receive=True))
    client = SimpleNamespace(book=SimpleNamespace(of_wallet=lambda _: wallet))

    def fail(*_):
        raise PeerError("the coordinator is not running")

    monkeypatch.setattr(channels, "opened", lambda *_: memoryview(b""))
    monkeypatch.setattr(channels, "wallets_of_client", lambda _: None)
    monkeypatch.setattr(channels, "ClientSession", lambda *_: client)
    monkeypatch.setattr(channels, "KnownWallet", SimpleNamespace(of=lambda entry: entry))
    monkeypatch.setattr(channels, "open_wallet", fail)
    for clock.now_s, expected in ((0, []), (100, []), (130, [{"channels-unchecked": "warning"}])):
        with pytest.raises(PeerError):
            channels.drive_channels(
                board.report, channels.DataDir(tmp_path, "regtest"), None, b"", lambda: None
            )
        assert list(map(found, board.channels())) == expected


def told_beside(node):
    """Return the codes that are told of a service whose host is away, beside a node with this status."""
    return [condition.message.data.code for condition in alarm_conditions(node, [AWAY])]


def test_a_node_that_hangs_does_not_silence_the_service_beside_it():
    assert told_beside(None) == ["channel-host-away"]


def test_a_node_that_knows_no_channel_does_not_silence_the_service_beside_it():
    member = SimpleNamespace(wallet="ln", health=with_findings(replace(AWAY, channels=0)))
    node = SimpleNamespace(name="left", heads=SimpleNamespace(alarms=()), channels=[member])
    assert told_beside(node) == ["channel-host-away"]
