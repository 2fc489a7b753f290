# tier: all
"""Every disk is lost. The seed phrases and a backup make the peer close, and the members sweep our output."""

import json

from msgspec.structs import replace
from worlds.channel_hosts import OWN_KEYS, Hosts
from worlds.channel_members import HOST, OTHER
from worlds.channels import SATS
from worlds.nested import fresh

from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.host_requests import RecoverChannels, SetAddress
from cluster.features.channels.protocol.members.hosts import Appointment, HostNotes, approve
from cluster.features.channels.protocol.members.orders import AskExit, CatchUp, Propose, Refused
from cluster.features.channels.signer.recovery.backups import restored_notes
from cluster.features.channels.signer.recovery.hosts import BACKUP_OUTDATED
from cluster.protocol.members.copies import open_backup
from cluster.protocol.wallets.backup_channels import channel_lines, channels_in
from lightning.log.steps import Entry
from lightning.values import MAX_CHANNELS, encode
from lightning.wire import messages as wire

PUSHED_SATS = 300_000


def with_backup(cluster):
    cluster.run(ms=6_000)
    return cluster, cluster.backup()


def lose_all(cluster, backup, coordinator=HOST):
    for name in (*cluster.node_names, *OWN_KEYS):
        cluster.stop(name)
    for name in (*cluster.node_names, coordinator):
        cluster.recover(name, backup)
    cluster.wait(lambda: cluster.running_host(coordinator))
    cluster.run(ms=6_000)


def swept_sats(cluster):
    """Mine the peer's commitment and the sweep, and return what the wallet has gained."""
    before_sats = cluster.balance_sats()
    cluster.mine()
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine()
    return cluster.balance_sats() - before_sats


def test_a_new_host_makes_the_peer_close_at_the_newest_balance_from_an_older_backup():
    cluster, backup = with_backup(Hosts().open())
    assert cluster.told("node1", BACKUP_OUTDATED)
    assert cluster.about_host(RecoverChannels()).refused.tag == Trouble.NOT_LOST
    cluster.pay_invoice(cluster.peer_invoice(40_000_000)[0])
    lose_all(cluster, backup, OTHER)
    assert cluster.about_host(RecoverChannels(), OTHER).refused.tag == Trouble.NOT_HOST
    cluster.hand_to(OTHER)
    cluster.run(ms=3_000)
    assert not cluster.connection and cluster.about_host(RecoverChannels()).refused is None
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.wait(lambda: isinstance(cluster.peer.heard[-1], wire.Error))
    assert SATS - 45_000 < swept_sats(cluster) < SATS - 40_000
    cluster.run(ms=2_000)
    assert not cluster.running_host(OTHER).wanted()
    assert cluster.request_open().refused.tag == Trouble.LOST


def test_a_commitment_that_was_mined_long_ago_is_swept_without_a_command():
    cluster, backup = with_backup(Hosts().accept())
    for name in cluster.node_names:
        cluster.stop(name)
    cluster.blocks.offer(cluster.peer.commitment_tx())
    cluster.blocks.mine(5_000)
    before_sats = cluster.balance_sats()
    lose_all(cluster, backup)
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine()
    assert PUSHED_SATS - 2_000 < cluster.balance_sats() - before_sats < PUSHED_SATS


def test_an_old_state_serves_the_claim_but_neither_an_exit_nor_the_log():
    cluster, backup = with_backup(Hosts().accept())
    old = cluster.status()
    cluster.exchange()
    lose_all(cluster, backup)
    for name in cluster.node_names:
        assert isinstance(cluster.order_of(HOST, name, Propose(Entry(1, None))), Refused)
        cluster.order_of(HOST, name, CatchUp(old.state, old.certificate))
        for order in (Propose(Entry(old.state.height + 1, old.certificate)), AskExit(cluster.channel_id)):
            assert cluster.order_of(HOST, name, order).tag == "channel-records-lost"
    cluster.run(ms=6_000)
    cluster.about_host(RecoverChannels())
    cluster.run(ms=1_000)
    assert cluster.about_host().channels[0].trouble.tag == Trouble.PEER_UNREACHABLE
    assert cluster.about_host(SetAddress(cluster.channel_id, "peer.example:9735")).refused is None
    cluster.wait(lambda: cluster.blocks.mempool)
    assert PUSHED_SATS - 2_000 < swept_sats(cluster) < PUSHED_SATS


def test_a_backup_opens_without_notes_and_with_hostile_ones():
    cluster = Hosts()
    assert "channels" not in json.loads(with_backup(cluster)[1])
    cluster, backup = with_backup(cluster.accept())
    group, kept, items = cluster.group, cluster.member("node0").hosts.kept, channels_in(backup)[0]
    assert restored_notes(group, items) == (kept, 0)

    [note], thief = kept.notes, cluster.seats["client"].identity
    forged = approve(group, cluster.change_to(OTHER), thief.public, thief.sign)
    bad_keys = replace(note.theirs, keys=replace(note.theirs.keys, payment=bytes(33)))
    bad_notes = ({"index": 1_000}, {"address": "a:1\n\x1b[2J"}, {"peer": bytes(33)}, {"theirs": bad_keys})
    hostile = [
        b"\xc1",
        encode(HostNotes(identity=OWN_KEYS[OTHER].lock(note.peer, fresh()))),
        *(encode(HostNotes(notes=(replace(note, **changes),))) for changes in bad_notes),
    ]
    appointed = encode(HostNotes(Appointment((forged, forged))))
    assert restored_notes(group, [*hostile, appointed, *items]) == (kept, len(hostile))
    many = [
        encode(HostNotes(notes=(replace(note, channel=fresh(), txid=fresh()),)))
        for _ in range(MAX_CHANNELS + 8)
    ]
    assert restored_notes(group, many)[1] == 8

    file = json.dumps(json.loads(backup) | {"channels": ["zz", *channel_lines(items), "00" * 9]}).encode()
    assert channels_in(file) == (items, 2) and open_backup(file)[1].wallet_id == group.wallet_id
