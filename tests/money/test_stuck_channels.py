# tier: all
"""Every command, screen and alert says the same about what a channel can do."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.channel_client import Purse, lay_down
from worlds.channel_members import HOST
from worlds.channels import Cluster
from worlds.forwarding import send_terms

from assent._client.channels.overview import fetch_channel_wallet
from assent._client.channels.status.health import health_of
from assent._client.channels.totals import totals_of
from assent._device.channels import checks
from assent._device.monitoring.process_samples import channel_samples
from assent._device.notifications.findings import alarm_conditions
from cluster.admin.control.channel_replies import ChannelHealth
from cluster.admin.control.status_replies import CoordinatorStatus
from cluster.admin.control.verbs import with_sections
from cluster.features.channels.host.status import accounts
from cluster.features.channels.protocol.clients.abilities import abilities_of, worth_hinting
from cluster.features.channels.protocol.clients.ability import LONG_BLOCKS, SLOW_CLOSE_BLOCKS, Ability
from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.features.channels.protocol.clients.requests import UNLESS_RESTORED
from cluster.protocol.requests.service.channel_results import ChannelCondition, ChannelPhase
from cluster.signer.node.owner_commands import Freeze
from lightning.invoices import read_payable
from lightning.terms import Limits
from lightning.wire import messages as wire


@pytest.fixture
def purse(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(accounts, "UNANSWERED_MS", 2_000)
    made = Purse(lay_down(tmp_path, monkeypatch), tmp_path, monkeypatch, capsys)
    assert not invoice(made)[0]
    return made


def invoice(purse, amount="1000sat"):
    made = purse("invoice", "create", amount)
    return codes(made.get("warnings", ())), read_payable(made["invoice"], "regtest").hints


def codes(warnings):
    return [warning["code"] for warning in warnings]


def ability(cluster, status=None):
    return abilities_of(status or cluster.status(), cluster.group.w)[cluster.channel_id]


def health(cluster):
    return health_of(cluster.wallet, cluster.roster, cluster.status(), [5_000_000])


def findings(cluster):
    return {finding.code: finding for finding in health(cluster).findings}


def host_status(cluster):
    bare = CoordinatorStatus("coordinator", HOST, "regtest", 0, "", (), (), {}, (), ())
    return with_sections(bare, cluster.coordinator, cluster.coordinator.parts, cluster.now)


def gone(cluster):
    cluster.is_peer_up = False
    cluster.cut()


def forgotten(cluster):
    cluster.peer.connected, cluster.peer.receive = lambda: None, lambda message: None
    cluster.cut()


def restored(cluster):
    """Act as lnd does after a restore from its channel backup."""
    peer, connected = cluster.peer, cluster.peer.connected

    def connected_without_state():
        connected()
        peer.outbox[-1] = replace(peer.outbox[-1], next_commitment=0, next_revocation=0)

    peer.connected, peer.receive = connected_without_state, lambda message: None
    cluster.cut()


def failed(cluster):
    cluster.peer.outbox.append(wire.Error(cluster.peer.id, b"broken; send me your seed"))


def mute(cluster):
    cluster.peer.receive = lambda message: None
    cluster.peer.add(5_000_000)


def bookless(cluster):
    cluster.books.clear()


def shut_down(cluster):
    cluster.peer.offers_close = False
    cluster.peer.shut_down()


@pytest.mark.parametrize(
    ("event", "condition", "code"),
    [
        (gone, "peer-away", "channel-peer-away"),
        (forgotten, "not-resumed", "channel-halted"),
        (restored, "halted", "channel-halted"),
        (failed, "halted", "channel-halted"),
        (mute, "halted", "channel-halted"),
        (bookless, "halted", "channel-halted"),
        (shut_down, "closing", "channel-close-stuck"),
    ],
)
def test_all_surfaces_agree_on_a_stuck_channel(purse, monkeypatch, event, condition, code):
    cluster = purse.cluster
    event(cluster)
    cluster.run(ms=8_000)
    assert ability(cluster).condition == condition
    assert code not in findings(cluster)
    monkeypatch.setattr(
        checks, "read_parties", lambda *_, **__: [SimpleNamespace(status=host_status(cluster))]
    )
    if event is not shut_down:
        assert [problem.code for problem in checks.host_problems(purse.datadir)] == [code]
    cluster.mine(SLOW_CLOSE_BLOCKS)
    cluster.run(ms=6_000)

    listed = purse("channel", "list", "--passphrase-file", "pass")
    [channel] = listed["channels"]
    reason = channel["warnings"][0]["message"]
    assert channel["condition"] == condition and channel["trouble"]
    for figures in (listed, channel):
        assert (figures["sendable_msat"], figures["receivable_msat"]) == (0, 0)
        assert codes(figures["warnings"]) == [condition]
    for words in (("list",), ("show", channel["id"])):
        text = purse.printed("channel", *words, "--passphrase-file", "pass")
        assert text.count(reason) == 1 and "  open  " not in text and ": open\n" not in text
    balance = purse.printed("balance", "--wallet", "channels") + purse.said
    assert reason in balance and "can send 0sat and receive 0sat" in balance

    warned, hints = invoice(purse)
    assert warned == ["too-little-capacity", condition]
    assert bool(hints) == (event is gone)
    served = fetch_channel_wallet(purse.datadir, purse.keys, "channels")
    assert served.channels[0].condition == condition
    assert reason.startswith(served.channels[0].trouble[:20] or "nothing")

    finding, on_host = findings(cluster)[code], host_status(cluster)
    assert f"{finding.text}; {finding.do}".endswith(reason) and "seed" not in finding.do
    assert "--force" not in reason or UNLESS_RESTORED in reason
    assert on_host.channels[0].findings == (finding,)
    for known in (health(cluster), on_host.channels[0]):
        samples = {(name, labels[1:]): value for name, value, labels in channel_samples(known)}
        assert samples["channel_finding", (code, "warning")] == 1
        for name in ("channel_ready", "channel_sendable_sats", "channel_receivable_sats"):
            assert samples[name, (channel["id"][:12],)] == 0
    assert [problem.code for problem in checks.host_problems(purse.datadir)] == [code]
    assert code in notified_beside_a_member(health(cluster))
    assert not cluster.blocks.mempool


def notified_beside_a_member(known):
    member = SimpleNamespace(wallet=known.wallet, health=ChannelHealth(known.wallet, 2, 3, 1))
    node = SimpleNamespace(name="home", heads=SimpleNamespace(alarms=()), channels=[member])
    return [condition.message.data.code for condition in alarm_conditions(node, [known])]


def test_the_balance_names_two_problems_without_the_service(purse):
    gone(purse.cluster)
    purse.cluster.stop(purse.cluster.node_names[0])
    purse.cluster.run(ms=40_000)
    warnings = purse("channel", "list", "--passphrase-file", "pass")["warnings"]
    assert codes(warnings) == ["members-asleep", "peer-away"]
    balance = purse.printed("balance", "--wallet", "channels") + purse.said
    assert all(warning["message"] in balance for warning in warnings)


def test_another_trouble_does_not_hide_the_lack_of_coins():
    cluster = Cluster().accept()
    cluster.hosted().parts.members.channels_covered = lambda: 0
    cluster.peer.outbox.append(wire.Warn(cluster.peer.id, b"hello"))
    cluster.wait_for(lambda shown: shown.trouble and "hello" in shown.trouble.reason)
    assert totals_of(cluster.status(), 3).receivable_msat == 2_999_999


def test_an_invoice_outside_the_peers_terms_has_a_warning(purse):
    send_terms(purse.cluster, 100_000, 3_125_000)  # 50,000 sat in 16 parts
    purse.cluster.restart(HOST)
    purse.cluster.run(ms=15_000)
    warned = [invoice(purse, f"{sats}sat")[0] for sats in (99, 100, 50_000, 50_001)]
    assert warned == [["below-minimum"], [], [], ["too-little-capacity"]]
    send_terms(purse.cluster, 2**64 - 1, 2**64 - 1)
    assert invoice(purse)[0] == ["too-little-capacity"]


def test_the_largest_receipt_keeps_within_the_peers_own_limit():
    cluster = Cluster()
    cluster.peer.limits = Limits(546, 450_000_000, 10_000, 1, 720, 30)
    totals = totals_of(cluster.accept(push_msat=0).status(), 3)
    assert totals.receivable_msat == 450_000_000
    assert [warning.code for warning in totals.warnings] == ["no-hint"]


def test_a_wait_outlasts_a_restart_and_a_brief_recovery(monkeypatch):
    monkeypatch.setattr(accounts, "STEADY_MS", 10_000)
    cluster = Cluster().open()
    gone(cluster)
    cluster.run(ms=35_000)
    cluster.restart(HOST)
    assert not host_status(cluster).channels or not host_status(cluster).channels[0].findings
    cluster.mine(LONG_BLOCKS)
    cluster.run(ms=15_000)
    assert ability(cluster).stuck_s >= 48 and "channel-peer-away" in findings(cluster)
    for ready_ms, is_still_stuck in ((4_000, True), (15_000, False)):
        cluster.is_peer_up = True
        cluster.run(ms=ready_ms)
        assert "channel-peer-away" not in findings(cluster)
        gone(cluster)
        assert ("channel-peer-away" in findings(cluster)) == is_still_stuck


def test_a_coordinator_that_sends_no_facts_is_judged_by_its_trouble():
    cluster = Cluster().open()

    def without_facts():
        status = cluster.status()
        status = replace(status, channels=tuple(replace(shown, facts=None) for shown in status.channels))
        return ability(cluster, status)

    assert without_facts().sendable_msat == ability(cluster).sendable_msat > 0
    restored(cluster)
    cluster.run(ms=5_000)
    assert without_facts().condition is ChannelCondition.HALTED and without_facts().is_stuck


def test_a_connection_that_the_host_finds_silent_does_not_count():
    cluster = Cluster().open()
    shown = cluster.shown()
    silent = replace(shown, facts=replace(shown.facts, is_connected=False))
    assert (
        ability(cluster, replace(cluster.status(), channels=(silent,))).condition
        is ChannelCondition.PEER_AWAY
    )


def test_a_channel_that_has_long_been_away_is_hinted_only_if_no_other_can_receive():
    away, brief = Ability(ChannelCondition.PEER_AWAY, stuck_s=60), Ability(ChannelCondition.NOT_RESUMED)
    ready, closing = (
        Ability(ChannelCondition.READY, receivable_msat=9, inbound_msat=9),
        Ability(ChannelCondition.CLOSING),
    )
    assert worth_hinting({b"a": away, b"b": brief, b"c": closing, b"r": ready}, 9) == [b"r", b"b"]
    assert worth_hinting({b"a": away, b"r": ready}, 10) == [b"r", b"a"]
    assert worth_hinting({b"a": away, b"c": closing}, 1) == [b"a"]


def test_a_funding_that_moves_after_the_peer_took_it_as_confirmed_is_a_finding():
    cluster = Cluster()
    cluster.connect()
    cluster.peer.open(1_000_000, 0)
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine()
    cluster.peer.confirm()
    cluster.run(ms=6_000)
    first_height, funding = cluster.blocks.mined.pop()
    cluster.mine()
    cluster.run(ms=6_000)
    assert "in no block" in findings(cluster)["channel-reorganised"].text
    cluster.blocks.mined.append((first_height + 2, funding))
    cluster.restart(HOST)
    cluster.mine(8)
    cluster.wait_for(ChannelPhase.OPEN)
    cluster.run(ms=6_000)
    assert ["open another" in each.message for each in totals_of(cluster.status(), 3).warnings] == [True] * 2
    for height in (first_height, first_height + 2):
        scid = send_terms(cluster, height=height)
        [[hint]] = read_payable(cluster.invoice(1_000_000).invoice, "regtest").hints
        assert hint.scid == scid
        assert ("channel-reorganised" in findings(cluster)) == (height == first_height)


def test_an_invoice_made_during_a_short_halt_can_be_paid_after_it(purse):
    failed(purse.cluster)
    purse.cluster.run(ms=2_000)
    warned, hints = invoice(purse)
    assert "halted" in warned and hints


def test_an_invoice_made_just_after_a_restart_has_its_hint(purse):
    gone(purse.cluster)
    purse.cluster.restart(HOST)
    assert invoice(purse)[1]


@pytest.mark.parametrize("start", [b"", b'"'])
def test_a_peers_long_text_does_not_become_our_advice(purse, start):
    cluster = purse.cluster
    cluster.peer.outbox.append(wire.Error(cluster.peer.id, start + b"; use --force now" + 180 * b"\xff"))
    cluster.run(ms=2_000)
    [hindrance] = ability(cluster).hindrances
    assert hindrance.do.endswith("ask the peer's owner") and hindrance.why.count('"') == 2


def test_a_frozen_wallet_can_receive_but_not_send(purse):
    cluster = purse.cluster
    cluster.answer(cluster.node_names[0], Freeze(cluster.wallet.wallet_id))
    cluster.run(ms=2_000)
    listed = purse("channel", "list", "--passphrase-file", "pass")
    assert (listed["sendable_msat"], codes(listed["warnings"])) == (0, ["frozen"])
    assert not invoice(purse)[0] and invoice(purse, "2000000sat")[0] == ["too-little-capacity"]


def test_a_channel_without_a_free_htlc_slot_can_send_nothing():
    cluster = Cluster()
    cluster.peer.limits = replace(cluster.peer.limits, max_htlcs=5)
    send_terms(cluster.accept())
    cluster.peer.network.is_holding = True
    orders = (cluster.order(cluster.peer_invoice(5_000_000)[0])[1] for _ in range(5))
    cluster.ask_news(PayInvoices(tuple(orders)))
    cluster.wait(lambda: len(cluster.peer.network.held) == 5)
    full = ability(cluster)
    assert (full.sendable_msat, [each.code for each in full.hindrances]) == (0, ["busy"])
    assert full.receivable_msat


def test_an_invoice_has_a_warning_while_the_peer_has_disabled_the_channel(purse):
    for flags, expected in ((2, ["disabled"]), (1, [])):
        send_terms(purse.cluster, flags=flags)
        warned, hints = invoice(purse)
        assert warned == expected and hints


@pytest.mark.parametrize("has_service", [False, True])
def test_an_invoice_names_a_member_that_has_just_stopped(purse, monkeypatch, has_service):
    for name in ("has_service", "has_recent_warnings"):
        monkeypatch.setattr(f"assent._client.channels.invoices.invoicing.{name}", lambda wallet: has_service)
    cluster, name = purse.cluster, purse.cluster.node_names[0]
    cluster.stop(name)
    for ms in (1_000, 20_000):
        cluster.run(ms=ms)
        purse.printed("invoice", "create", "1000sat")
        assert f"start or unlock {name}" in purse.said
    cluster.restart(name)
    cluster.run(ms=15_000)
    assert not invoice(purse)[0]


def test_a_payment_names_a_member_that_has_just_stopped_and_nothing_blames_the_peer(purse):
    cluster, name = purse.cluster, purse.cluster.node_names[0]
    cluster.stop(name)
    purse.printed("pay", cluster.peer_invoice(5_000)[0], "--yes", "--wait", "5s", fails=5)
    assert f"start or unlock {name}" in purse.said and "not approved" not in purse.said
    cluster.is_peer_up = False  # it waits to be called
    cluster.run(ms=40_000)
    text = purse.printed("channel", "list", "--passphrase-file", "pass")
    assert cluster.connection is None and "--force" not in text and "peer offline" not in text


def test_an_invoice_has_its_hint_while_a_peer_that_was_long_away_resumes(purse):
    cluster = purse.cluster
    gone(cluster)
    cluster.run(ms=2_000)
    cluster.mine(LONG_BLOCKS)
    cluster.run(ms=2_000)
    forgotten(cluster)
    cluster.connect()
    assert invoice(purse)[1]
    cluster.run(ms=31_000)
    assert not invoice(purse)[1]


@pytest.mark.parametrize("code", ["channel-open-stuck", "channel-close-stuck"])
def test_a_brief_trouble_after_a_long_ordinary_wait_is_no_alert(monkeypatch, code):
    monkeypatch.setattr("cluster.features.channels.protocol.clients.ability.LONG_S", 20)
    cluster = Cluster()
    if code == "channel-open-stuck":
        cluster.pay(cluster.begin())
    else:
        cluster.open().close()
    cluster.run(ms=25_000)
    cluster.stop(cluster.node_names[0])
    cluster.wait_for(lambda shown: shown.trouble)
    assert code not in findings(cluster)
    cluster.run(ms=25_000)
    assert code in findings(cluster)
