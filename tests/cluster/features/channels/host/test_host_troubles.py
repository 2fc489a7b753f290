"""Bad requests, unfit peers and hostile peers get one clear line, and move no coins."""

import subprocess
import sys
from functools import partial

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST
from worlds.channels import ADDRESS, NODE_ID, SATS, Cluster
from worlds.nested import fresh

from cluster.features.channels.coordinator import host_of
from cluster.features.channels.host import host as host_module
from cluster.features.channels.host import peers, ports
from cluster.features.channels.host.records import HostRecords, Note, Stored
from cluster.features.channels.protocol.clients.requests import (
    MAX_SHOWN,
    BookPiece,
    CancelChannel,
    CloseChannel,
    FundChannel,
    OpenChannel,
)
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import open_message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.values import encode
from lightning.wire import messages as wire
from lightning.wire.features import OUR_FEATURES, feature_vector


def failure(cluster, sats=SATS):
    assert cluster.request_open(sats).refused is None
    return cluster.wait_for(ChannelPhase.FAILED).trouble


def is_untouched(cluster):
    status = cluster.status()
    return status.state.height == 1 and len(status.books) == 1  # the first entry is the upgrade


def test_a_peer_without_taproot_channels_is_told_by_lnds_flag():
    cluster = Cluster()
    cluster.peer.features = OUR_FEATURES - {81}
    trouble = failure(cluster)
    assert trouble.tag == "peer-features" and "--protocol.simple-taproot-chans" in trouble.reason
    assert is_untouched(cluster)


def test_an_untried_address_does_not_replace_that_of_a_connected_peer():
    cluster = Cluster(books=2).open()
    assert cluster.ask(OpenChannel(cluster.peer.node_id, "typo.invalid:1", SATS, 1), fresh()).refused is None
    assert {shown.address for shown in cluster.status().channels} == {ADDRESS}
    assert host_of(cluster.coordinator).wanted() == {cluster.peer.node_id: ADDRESS}


def test_an_unreachable_peer_is_named_with_the_reason():
    cluster = Cluster()
    cluster.is_peer_up = False
    trouble = failure(cluster)
    assert trouble.tag == "peer-unreachable" and f"{ADDRESS}: connection refused" in trouble.reason
    assert is_untouched(cluster) and not host_of(cluster.coordinator).wanted()


@pytest.mark.parametrize(
    ("sats", "tag"), [(5_190_000, "policy-channel-exit-coin"), (17_000_000, "policy-funding-max")]
)
def test_the_members_refusal_reaches_the_client_before_anything_is_used(sats, tag):
    cluster = Cluster()
    assert failure(cluster, sats).tag == tag
    assert is_untouched(cluster) and not cluster.peer.heard
    cluster.open()


def test_unacceptable_terms_are_named_with_value_and_limit():
    cluster = Cluster()
    cluster.peer.limits = replace(cluster.peer.limits, reserve_sats=250_000)
    trouble = failure(cluster)
    assert (
        trouble.tag == "policy-channel-terms" and "250,000" in trouble.reason and "200,000" in trouble.reason
    )
    cluster.wait(lambda: not cluster.hosted().parts.records.state.channels)
    assert isinstance(cluster.peer.heard[-1], wire.Error)


def test_the_peers_error_is_shown_escaped():
    cluster = Cluster()
    text = b"too small\n\x1b[2J\xff" + b"x" * 9_000
    cluster.peer._on_OpenChannel = lambda offer: cluster.peer.outbox.append(
        wire.Error(offer.channel_id, text)
    )
    trouble = failure(cluster)
    assert (
        trouble.tag == "peer-error"
        and "too small\\n\\x1b[2J" in trouble.reason
        and trouble.reason.isprintable()
    )


def test_a_request_is_refused_at_once_without_a_book_or_enough_members():
    cluster = Cluster(books=0)
    assert cluster.request_open().refused.tag == "channel-no-book"
    header = cluster.book_file(0)[1].header
    assert cluster.ask(BookPiece(replace(header, id=fresh()), 0, b"")).refused is not None
    assert cluster.upload(0).books == (header,)
    cluster.stop("node1")
    cluster.run(ms=20_000)
    status = cluster.request_open()
    assert status.refused.tag == "members-asleep" and "node1" in status.refused.reason
    assert status.awake == (0, 2) and not status.channels


def test_malformed_and_misplaced_requests_are_refused_and_repeats_change_nothing():
    cluster = Cluster()
    good = OpenChannel(cluster.peer.node_id, ADDRESS, SATS, 1)
    for bad in ({"peer": bytes(33)}, {"peer": cluster.node_id}, {"address": "host"}, {"address": "a\n:1"}):
        assert cluster.ask(replace(good, **bad)).refused.tag == "channel-request"
    assert cluster.ask(CloseChannel(fresh(), True)).refused.tag == "channel-unknown"
    cluster.request_open()
    _, unsigned_tx = cluster.draft(cluster.wait_for(ChannelPhase.NEEDS_FUNDING))
    assert cluster.close(force=True).refused.tag == "channel-phase"
    for wrong in (b"", unsigned_tx.replace(SATS.to_bytes(8, "little"), (SATS + 1).to_bytes(8, "little"))):
        assert cluster.ask(FundChannel(cluster.channel_id, wrong)).refused.tag.startswith("policy-onchain")
    for _ in range(3):
        assert cluster.ask(good, cluster.channel_id).refused is None
        assert cluster.ask(FundChannel(cluster.channel_id, unsigned_tx)).refused is None
        cluster.wait_for(ChannelPhase.PENDING)
    assert cluster.close().refused.tag == "channel-phase"
    assert len(cluster.status().channels) == 1 and cluster.status().state.height == 4


def test_an_opening_ends_when_it_is_cancelled_or_the_client_is_gone():
    cluster = Cluster(books=2)
    cluster.request_open()
    cluster.wait_for(ChannelPhase.NEEDS_FUNDING)
    cluster.ask(CancelChannel(cluster.channel_id))
    assert cluster.wait_for(ChannelPhase.FAILED).trouble.tag == "channel-cancelled"
    cluster.request_open()
    cluster.wait_for(ChannelPhase.NEEDS_FUNDING)
    cluster.now = replace(cluster.now, wall_ms=cluster.now.wall_ms + 601_000)
    assert cluster.wait_for(ChannelPhase.FAILED).trouble.tag == "channel-expired"


def test_a_close_that_members_refuse_sends_no_shutdown():
    cluster = Cluster().open()
    assert cluster.close(fee_sats=SATS).refused.tag == "policy-mutual-fee-range"
    cluster.close(fee_sats=20_001)
    shown = cluster.wait_for(lambda shown: shown.trouble)
    assert shown.phase is ChannelPhase.OPEN and shown.trouble.tag.startswith("policy-")
    assert not any(isinstance(message, wire.Shutdown) for message in cluster.peer.heard)


def test_a_close_is_tried_again_ever_more_slowly_after_the_peers_error():
    cluster = Cluster().open()
    peer, first = cluster.peer, cluster.connection
    peer._on_Shutdown = lambda _: peer.outbox.append(wire.Error(peer.id, b"edge not found"))
    cluster.close()
    cluster.wait_for(lambda shown: shown.trouble and "edge not found" in shown.trouble.reason)
    assert cluster.connection == first + 1
    cluster.run(ms=40_000)
    assert cluster.connection == first + 4
    del peer._on_Shutdown
    assert cluster.finish().view.closing_height


def test_a_wallet_reshared_to_a_shape_without_a_quorum_does_not_stop_the_coordinator(monkeypatch):
    cluster, group_of = Cluster().accept(), host_module.group_of
    monkeypatch.setattr(host_module, "group_of", lambda *known: replace(group_of(*known), t=3))
    cluster.restart(HOST)
    cluster.run(ms=6_000)
    cluster.snapshot(HOST)
    assert not any(wallet.parts.log.leads for wallet in host_of(cluster.coordinator).wallets.values())


@pytest.mark.parametrize(
    "change",
    [
        {"chain": bytes(32)},
        {"flags": 1},
        {"channel_type": feature_vector([80, 50])},
        {"nonce": None},
        {"delay": 2_017},
        {"feerate": 2_501},
        {"sats": 99_999},
        {"push_msat": 2 * SATS * 1000},
        {"upfront_script": b"\x51"},
    ],
    ids=lambda change: next(iter(change)),
)
def test_an_unacceptable_offer_is_declined_and_leaves_no_trace(change):
    cluster = Cluster()
    disk = len(cluster.seats[HOST].disk)
    cluster.connect()
    cluster.peer.open(**{"sats": SATS} | change)
    cluster.wait(lambda: cluster.peer.heard)
    [error] = cluster.peer.heard
    assert isinstance(error, wire.Error) and b"node0" not in error.text
    assert is_untouched(cluster) and len(cluster.seats[HOST].disk) == disk


def lose_state(peer):
    peer.outbox[:] = [replace(peer.outbox[0], next_commitment=1, next_revocation=0)]


def bad_signature(peer):
    peer.add(5_000_000)
    peer.outbox[-1] = replace(peer.outbox[-1], psig_with_nonce=(fresh(), peer.outbox[-1].psig_with_nonce[1]))


def says(kind, *fields):
    return lambda peer: peer.outbox.append(kind(peer.id, *fields))


@pytest.mark.parametrize(
    ("misdeed", "tag"),
    [
        (lose_state, "peer-state"),
        (says(wire.Error, b"internal error"), "peer-error"),
        (bad_signature, "policy-commitment"),
        (lambda peer: peer.add(699_000_000), "policy-commitment-reserve"),
        (lambda peer: peer.set_fee(500_001), "policy-commitment-fee-range"),
        (says(wire.UpdateFulfillHtlc, 0, bytes(32)), "peer-violation"),
        (says(wire.RevokeAndAck, bytes(32), NODE_ID), "peer-violation"),
        (says(wire.ClosingSig, b"", b"", 1, 0), "peer-violation"),
        (says(wire.Shutdown, b"\x51"), "peer-violation"),
    ],
)
def test_a_failing_peer_never_makes_us_close_and_the_owner_still_can(misdeed, tag):
    cluster = Cluster().accept()
    cluster.exchange()
    cluster.run(ms=3_000)
    before = cluster.status().state
    if misdeed is lose_state:
        cluster.cut()
        cluster.connect()
    misdeed(cluster.peer)
    cluster.run(ms=20_000)
    shown = cluster.shown()
    assert (shown.phase, shown.trouble.tag) == (ChannelPhase.OPEN, tag)
    assert cluster.status().state == before and not cluster.blocks.mempool
    assert not any(isinstance(message, wire.Error) for message in cluster.peer.heard)
    cluster.close(force=True)
    cluster.wait_for(ChannelPhase.FORCE_CLOSING)


def test_strangers_get_few_connections_few_messages_and_little_time(monkeypatch):
    monkeypatch.setattr(peers, "STRANGER_MS", 5_000)
    cluster = Cluster().open()
    host, dropped = host_of(cluster.coordinator), set()
    take = host.take_actions
    host.take_actions = partial(_noting, take, dropped)
    for number in range(100, 140):
        cluster.tell_host(ports.Connected(number, b"\x02" + fresh(), OUR_FEATURES))
    assert len(dropped) == 40 - peers.MAX_STRANGERS and 139 not in dropped
    for _ in range(peers.STRANGER_MESSAGES + 1):
        cluster.tell_host(ports.Received(139, wire.UpdateFee(fresh(), 300)))
    assert 139 in dropped
    cluster.run(ms=peers.STRANGER_MS + 2_000)
    assert dropped == set(range(100, 140)) and cluster.connection == 1


def _noting(take, dropped):
    actions = take()
    dropped.update(action.connection for action in actions if isinstance(action, ports.Disconnect))
    return actions


def test_ended_channels_stay_listed_within_a_bound_and_funded_ones_longest():
    records, peer = HostRecords(), bytes(33)
    live, closed = (
        Note(fresh(), peer, 1, True),
        Note(fresh(), peer, 1, True, funding=(fresh(), 0), ended=ChannelPhase.CLOSED),
    )
    failed = [Note(fresh(), peer, 1, True, ended=ChannelPhase.FAILED) for _ in range(MAX_SHOWN + 70)]
    for note in (live, closed, *failed):
        records.apply(encode(Stored(note)))
    assert list(records.notes.values()) == [live, closed, *failed[2 - MAX_SHOWN :]]
    assert not records.needs(encode(Stored(failed[0])))


def from_client(cluster, kind, body, **ids):
    signed, key = cluster.signed("client", kind, HOST, body, **ids), cluster.seats["client"].identity.public
    step = cluster.coordinator.receive(key, signed.letter, signed.signature, cluster.now, cluster.entropy())
    host = cluster.seats[HOST].identity.public
    return step, [
        open_message(sent.letter, sent.signature, host) for sent in step.send if sent.addressee == key
    ]


def test_a_malformed_payload_is_a_complaint():
    cluster = Cluster()
    body = ChannelPayload(b"\xc1")
    step, replies = from_client(cluster, Kind.CHANNEL_REQUEST, body, wallet_id=cluster.wallet.wallet_id)
    assert step.store and not any(reply.header.kind is Kind.CHANNEL_STATUS for reply in replies)


def test_a_coordinator_loads_no_channel_code_by_itself():
    prefixes = "'lightning', 'cluster.features.channels.host', 'cluster.features.channels.protocol'"
    code = f"import sys, cluster.coordinator.coordinator; print([m for m in sys.modules if m.startswith(({prefixes}))])"
    assert (
        subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
        == "[]\n"
    )
