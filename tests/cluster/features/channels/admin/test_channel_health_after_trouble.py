# tier: all
"""After lost records, a missed deadline or a change of members, monitoring says what is true and guards the coins."""

import dataclasses
from functools import partial
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.channel_changes import MORE, dealt
from worlds.channel_hosts import OWN_KEYS, Hosts
from worlds.channel_members import HOST
from worlds.channel_returns import longer
from worlds.channels import Cluster
from worlds.nested import fresh

from assent._client.channels.status.health import health_of, without_host
from assent._device.notifications.findings import alarm_conditions
from cluster.admin.control.channel_replies import ChannelFinding, ChannelHealth
from cluster.features.channels.admin.health import member_health
from cluster.features.channels.protocol.clients.host_requests import RecoverChannels
from cluster.features.channels.protocol.clients.payments import NewInvoice
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.features.channels.signer.part import channels_of
from cluster.protocol.members.statements import NodeEdits
from curve import SecretScalar
from lightning.bolt3.tx import Input, Output, Tx
from lightning.preimages import make_invoice_lock


def judge_of(cluster, name="node0"):
    judge = cluster.watch.judges[name]
    return getattr(judge, "inner", judge)


def health(cluster, name="node0"):
    return member_health(cluster.node(name), judge_of(cluster, name), cluster.member(name), cluster.now)


def found(figures):
    return {finding.code.removeprefix("channel-"): finding.severity for finding in figures.findings}


def lose_all(cluster, backup):
    for name in (*cluster.node_names, *OWN_KEYS):
        cluster.stop(name)
    for name in (*cluster.node_names, HOST):
        cluster.recover(name, backup)
    cluster.wait(lambda: cluster.running_host(HOST))
    cluster.run(ms=6_000)


def retire_a_member(cluster):
    leaver = cluster.seats["node2"].identity.public
    cluster.node("node0").dealing.channels.check(NodeEdits(removed=(leaver,)))


def test_after_a_total_loss_no_member_retires_until_the_noted_coins_are_back():
    cluster = Hosts().open()
    cluster.run(ms=6_000)
    lose_all(cluster, cluster.backup())
    cluster.about_host(RecoverChannels())
    for _ in ("the peer's commitment", "the sweep"):
        cluster.wait(lambda: cluster.blocks.mempool)
        with pytest.raises(ValueError, match="cannot change"):
            retire_a_member(cluster)
        cluster.mine()
    retire_a_member(cluster)


def test_a_total_loss_without_notes_is_a_warning_until_the_wallet_is_empty():
    cluster = Hosts()
    lose_all(cluster, cluster.backup())
    at_client = health_of(cluster.wallet, cluster.roster, cluster.status(), [5_000_000])
    for figures in (health(cluster), at_client, without_host(cluster.wallet, at_client)):
        assert found(figures).get("unknown") == "warning"

    cluster.blocks.unspent = {}
    cluster.mine()
    for figures in (health(cluster), health_of(cluster.wallet, cluster.roster, cluster.status(), [])):
        assert set(found(figures).values()) == {"info"}


def test_a_member_that_slept_through_our_commitment_counts_its_coins():
    cluster = Cluster(3, 4).accept(push_msat=300_000_000)
    cluster.stop("node3")
    cluster.exchange()
    cluster.close(force=True)
    cluster.wait(lambda: cluster.blocks.mempool)
    status = cluster.status()
    cluster.stop(HOST)
    cluster.mine(7)
    cluster.restart("node3")
    asleep = health(cluster, "node3")
    assert (asleep.channels, found(asleep).get("unplaced")) == (1, "warning")
    assert channels_of(cluster.node("node3")).has_channels(cluster.wallet.wallet_id)
    assert "unplaced" not in found(health(cluster))

    sleeper = cluster.member("node3")
    shown = (replace(status.channels[0], view=sleeper.claiming.view(cluster.channel_id)),)
    status = replace(status, state=sleeper.membership.state, channels=shown)
    assert health_of(cluster.wallet, cluster.roster, status, None).channels == 1


def test_an_exit_that_was_stored_without_a_view_is_late_like_any_other(monkeypatch):
    cluster = Cluster().accept()
    claiming, cluster.blocks.offer = cluster.member("node0").claiming, lambda tx: None
    with monkeypatch.context() as patch:
        patch.setattr(claiming, "see", lambda *_: None)
        claiming._own.see(None)
        cluster.close(force=True)
        cluster.wait(lambda: claiming.has_commitment(cluster.channel_id))
    assert claiming.chain_work().held[cluster.channel_id][0].height == 0
    for blocks, expected in ((0, []), (11, []), (1, [("exit", 12, True)])):
        cluster.mine(blocks)
        cluster.run(ms=1_000)
        assert [(late.duty, late.blocks, late.is_signed) for late in health(cluster).late] == expected


def take(cluster, txid, vout, second_script=b"\x51"):
    """Mine the peer's spend of an output."""
    sats = cluster.blocks.unspent[txid, vout].sats
    cluster.blocks.offer(Tx((Input(txid, vout, 0),), (Output(sats, second_script),)))
    cluster.mine()
    cluster.run(ms=1_000)
    return sats


def with_a_revoked_commitment():
    cluster = Cluster().accept()
    revoked = cluster.peer.commitment_tx()
    cluster.exchange()
    cluster.stop(HOST)
    cluster.blocks.offer(revoked)
    cluster.mine()
    return cluster, revoked


def test_an_output_that_the_peer_took_in_place_of_justice_is_told_as_a_loss():
    cluster, revoked = with_a_revoked_commitment()
    cluster.mine(1_008)
    largest = max(range(len(revoked.outputs)), key=lambda vout: revoked.outputs[vout].sats)
    sats = take(cluster, revoked.txid(), largest)
    [loss] = (finding for finding in health(cluster).findings if finding.code == "channel-loss")
    assert loss.severity == "warning" and f"{sats:_}sat" in loss.text

    cluster.restart(HOST)
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine(101)
    cluster.wait(lambda: not cluster.member("node0").membership.channels)
    assert (health(cluster).channels, found(health(cluster))["loss"]) == (0, "warning")
    assert [notice.code for notice in cluster.seats["node0"].told].count("channel-loss") == 1
    cluster.restart("node0")
    cluster.run(ms=10_000)
    assert found(health(cluster))["loss"] == "warning"
    cluster.mine(1_008)
    cluster.run(ms=1_000)
    assert "loss" not in found(health(cluster))


@longer
def test_justice_that_confirms_late_is_no_loss():
    cluster, _ = with_a_revoked_commitment()
    cluster.mine(1_008)
    cluster.restart(HOST)
    cluster.wait(lambda: len(cluster.blocks.mempool) == 2)
    cluster.mine()
    cluster.run(ms=1_000)
    assert not {"loss", "justice"} & found(health(cluster)).keys()


def with_an_accepted_htlc():
    cluster, entropy = Cluster().accept(), fresh()
    key = cluster.group.key
    cluster.preimage = bytes(SecretScalar.derive("assent/channel/preimage", entropy, key).expose())
    lock = make_invoice_lock(key, 50_000_000, entropy)
    cluster.new_invoice = lambda *_, **__: NewInvoice(lock, cluster.now_s, 3_600, "")
    cluster.tamper = lambda member, order, reply: None if isinstance(order, AskPreimage) else reply
    cluster.peer.pay(cluster.invoice(50_000_000).invoice, cluster.blocks.tip + 147)
    cluster.wait(lambda: cluster.member("node0").membership.state.accepted)
    return cluster


@longer
@pytest.mark.parametrize("is_claimed", [True, False])
def test_an_accepted_payment_is_a_loss_only_if_the_peer_takes_it_back(is_claimed):
    cluster = with_an_accepted_htlc()
    cluster.stop(HOST)
    cluster.blocks.offer(cluster.peer.commitment_tx())
    cluster.mine()
    outputs = cluster.member("node0").claiming.look().htlcs(cluster.channel_id)
    [vout] = outputs.vouts
    if is_claimed:
        for name in cluster.node_names:
            keep = partial(cluster.member(name).claiming.keep_preimages, [cluster.preimage])
            cluster.perform(name, cluster.node(name).visited(keep, cluster.now, cluster.entropy()))
        cluster.restart(HOST)
        cluster.wait(lambda: any(tx.inputs[0].vout == vout for tx in cluster.blocks.mempool.values()))
    cluster.mine(147)
    if not is_claimed:
        take(cluster, outputs.txid, vout, outputs.second_script)
    cluster.run(ms=1_000)
    assert (outputs.txid, vout) not in cluster.blocks.unspent
    assert ("loss" in found(health(cluster))) != is_claimed


def test_the_notifier_tells_a_loss_although_no_channel_is_left():
    loss = ChannelHealth("ln", 2, 3, 0, findings=(ChannelFinding("channel-loss", "warning", "", ""),))
    status = SimpleNamespace(name="node0", channels=[SimpleNamespace(wallet="ln", health=loss)])
    status.heads = SimpleNamespace(alarms=())
    assert [condition.message.data.code for condition in alarm_conditions(status, ())] == ["channel-loss"]


@MORE
def test_a_member_that_has_handed_over_has_only_a_reminder():
    cluster = dealt().resume()
    assert found(health(cluster, "node3")) == {"handover": "info"}


def test_a_chain_that_stands_still_is_a_warning_only_near_a_deadline(monkeypatch):
    cluster = with_an_accepted_htlc()
    cluster.stop(HOST)
    judge, membership = judge_of(cluster), cluster.member("node0").membership

    def warns(minutes, network="signet"):
        tip_ms = cluster.now.wall_ms - minutes * 60_000
        judge.see_chain(dataclasses.replace(judge.chain_report, tip_ms=tip_ms))
        with monkeypatch.context() as patch:
            patch.setattr(membership, "group", replace(membership.group, network=network))
            return "view-weak" in found(health(cluster))

    cluster.mine(health(cluster).deadlines[0].blocks - 37)
    assert not warns(200)
    cluster.mine()
    assert (warns(89), warns(90), warns(200, "regtest")) == (False, True, False)
