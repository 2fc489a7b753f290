"""Records hold what has changed. A start rebuilds the same promises from them, or knows that it has not."""

import os
from itertools import takewhile

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from worlds import channel_members
from worlds.channel_members import HOST
from worlds.channels import Cluster
from worlds.many_peers import Many
from worlds.paying_log import Payments

from cluster.features.channels.host import records as host_records
from cluster.features.channels.host.records import HostRecords, Reached, Stored
from cluster.features.channels.protocol.members import orders, signing_orders
from cluster.features.channels.signer import following
from cluster.io.storage.schema import MAX_BODY_BYTES
from cluster.io.storage.store import Store
from cluster.protocol.records.channel import channel_events, channel_pieces
from cluster.protocol.records.channel.channel_events import EventRecords
from cluster.protocol.records.channel.channels import (
    ChannelEntryRecord,
    ChannelOpenedRecord,
    ChannelStateRecord,
)
from cluster.protocol.records.table import note, read
from lightning.log import deltas
from lightning.log.deltas import Difference, completed, difference
from lightning.log.events import Certified
from lightning.log.state import State
from lightning.log.steps import Rename
from lightning.values import MAX_CHANNELS, decode, encode

MSAT = 5_000_000


class World(Payments, channel_members.World):
    pass


@pytest.fixture
def short_runs(monkeypatch):
    monkeypatch.setattr(deltas, "WHOLE_EVERY", 4)
    monkeypatch.setattr(channel_pieces, "PIECE_BYTES", 1_000)


def kinds(records):
    return [record.kind for record in records]


def size(records):
    return sum(len(record.body) + len(record.side) for record in records)


_LIST = st.lists(st.integers(1_000, 1_008), max_size=8).map(tuple)


@given(_LIST, _LIST)
def test_any_list_is_rebuilt_from_its_difference(old, new):
    before, after = State(1, used_indexes=old), State(2, used_indexes=new)
    assert completed(before, decode(encode(difference(before, after)), Difference)) == after


@pytest.mark.parametrize(
    ("base", "kept"),
    [
        (0, {}),
        (1, {"height": ()}),
        (1, {"used_indexes": ((0, 1, 1),)}),
        (1, {"used_indexes": ((1, 0, 1),)}),
        (1, {"used_indexes": ((0, 0, 1),) * 2}),
    ],
)
def test_a_difference_that_does_not_fit_is_malformed(base, kept):
    with pytest.raises(ValueError, match="difference"):
        completed(State(1, used_indexes=(7,)), Difference(base, State(2), kept))


@pytest.mark.parametrize("repeats_nonces", [True, False])
def test_no_second_nonce_for_a_lock_after_a_snapshot_and_a_restart(short_runs, monkeypatch, repeats_nonces):
    if not repeats_nonces:
        write = EventRecords.write
        monkeypatch.setattr(
            EventRecords, "write", lambda self, event, _, at_ms: write(self, event, (), at_ms)
        )
    world = World(3, 4).open()
    member, rename = world.members[0], Rename(world.channel.id, world.named())
    member.acknowledge(world.entry(rename))
    assert member.member.membership.pending.nonces
    world.commit(by=(1, 2, 3), told=world.everyone)
    for _ in range(6):
        world.commit()
    world.nodes.snapshot(member.name)
    member.restart()
    world.commit(rename)
    asked = signing_orders.AskExitNonce(world.channel.id, world.channel.next_signers.exit_lock.number)
    assert (member.refusal(asked) is not None) == repeats_nonces


def test_a_snapshot_at_any_entry_keeps_the_promises_and_archives_the_rest(short_runs):
    world = World(3, 4).open()
    member = world.members[3]
    for turn in range(16):
        by = (0, 1, 2) if 5 <= turn < 11 else None
        world.commit(
            Rename(world.channel.id, world.named()), by=by, told=() if turn % 3 == 0 else world.everyone
        )
        before = member.member.membership.promises
        world.nodes.snapshot(member.name)
        member.restart()
        assert member.member.membership.promises == before and member.member.membership.is_ready
        world.tell(world.everyone)
    kept = (read(record) for record, _ in member.seat.chain.standing() if record.kind == "channel-entry")
    assert len({channel_pieces.piece_in(record.payload).height for record in kept}) <= 4


def test_a_start_stores_no_old_htlc_outputs_again_and_the_host_keeps_its_state(short_runs):
    cluster = Cluster().accept()
    for _ in range(3):
        assert cluster.pay_invoice(cluster.peer_invoice(MSAT)[0]).preimage
        state, disk = cluster.hosted().parts.records.state, cluster.seats["node2"].disk
        outputs = kinds(disk).count("channel-htlcs")
        for name in (HOST, "node2"):
            cluster.snapshot(name)
            cluster.restart(name)
        assert cluster.hosted().parts.records.state == state and kinds(disk).count("channel-htlcs") == outputs
        cluster.wait(lambda: cluster.hosted().parts.log.is_working and cluster.connection)


def restart_damaged(cluster, name, module, from_height=0):
    def wrong(before, partial):
        state = completed(before, partial)
        return replace(state, handed_at=1) if state.height >= from_height else state

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(module, "completed", wrong)
        cluster.restart(name)


@pytest.mark.parametrize("shape", [(2, 3), (3, 4)])
@pytest.mark.parametrize("damage", ["altered", "missing"])
def test_a_member_whose_rebuilt_state_is_not_certified_counts_as_restored_and_comes_back(shape, damage):
    cluster = Cluster(*shape).accept()
    if damage == "altered":
        restart_damaged(cluster, "node0", channel_events)
    else:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(channel_events, "completed", lambda before, partial: completed(State(), partial))
            cluster.restart("node0")
    membership = cluster.member("node0").membership
    assert membership.continuity.is_lost
    cluster.wait(lambda: membership.is_ready)
    assert membership.state.returns and not membership.state.handed_at
    cluster.restart("node0")
    assert not cluster.member("node0").membership.continuity.is_lost


@pytest.mark.parametrize("is_only_last", [True, False])
def test_a_damaged_entry_without_a_certificate_stalls_no_log_that_needs_all_members(is_only_last):
    cluster = Cluster(2, 3).accept()
    cluster.dark = {"node2"}
    next(cluster.hosted().parts.log.commit())
    cluster.wait(lambda: cluster.member("node0").membership.pending)
    height, disk = cluster.member("node0").membership.newest.height, cluster.seats["node0"].disk
    mark = len(disk)
    restart_damaged(cluster, "node0", channel_events, height if is_only_last else 0)
    cluster.dark, membership = set(), cluster.member("node0").membership
    assert membership.continuity.is_lost
    cluster.wait(lambda: membership.is_ready)
    # An entry with its whole state could be too large for one record.
    assert all(channel_pieces.piece_in(read(it).payload) for it in disk[mark:] if it.kind == "channel-entry")
    cluster.restart("node0")
    assert not cluster.member("node0").membership.continuity.is_lost


@pytest.mark.parametrize("kind", [ChannelOpenedRecord, ChannelEntryRecord, ChannelStateRecord])
def test_an_unreadable_record_that_is_no_piece_of_a_state_stops_the_start(kind):
    world = World()
    member = world.members[0]
    # An opened lock is never a piece, even if its payload looks like one.
    [piece] = channel_pieces.cut(channel_pieces.Form.WHOLE, 1, State())
    record = kind(0, piece if kind is ChannelOpenedRecord else b"\xc1")
    world.nodes.stop(member.name)
    member.seat.disk.append(note(record, world.wallet.wallet_id))
    with pytest.raises(ValueError, match="malformed"):
        member.restart()


def test_members_whose_rebuilt_states_are_not_certified_still_punish():
    cluster = Cluster().accept()
    revoked = cluster.peer.commitment_tx()
    cluster.be_paid(cluster.invoice(MSAT))
    for name in cluster.node_names:
        restart_damaged(cluster, name, channel_events)
        assert cluster.member(name).membership.is_damaged
    cluster.blocks.offer(revoked)
    cluster.mine()
    cluster.wait(lambda: sum(tx.outputs[0].sats for tx in cluster.blocks.mempool.values()) > 950_000)


def test_a_host_whose_rebuilt_state_is_not_certified_takes_that_of_the_members():
    cluster = Cluster().accept()
    restart_damaged(cluster, HOST, host_records)
    assert cluster.hosted().parts.records.state.handed_at
    assert cluster.run(lambda: cluster.hosted().parts.log.is_working and cluster.connection)
    assert isinstance(cluster.be_paid(cluster.invoice(MSAT))[0], bytes)


def test_other_channels_add_nothing_to_the_records_of_a_payment_or_a_catch_up():
    world, sizes = Many(books=4), []
    for more in (1, 3):
        for _ in range(more):
            world.add_peer()
        marks = {name: len(world.seats[name].disk) for name in (HOST, "node0", "node3")}
        world.dark = {"node3"}
        world.be_paid(world.invoice(MSAT))
        world.dark = set()
        world.wait(lambda: world.member("node3").membership.state == world.member("node0").membership.state)
        stored = (world.seats[name].disk[mark:] for name, mark in marks.items())
        sizes.append([size(it for it in each if it.kind.startswith("channel-")) for each in stored])
    assert all(many < 1.2 * one for one, many in zip(*sizes, strict=True)), sizes


def test_the_allowance_is_charged_the_bytes_stored_with_the_whole_states(short_runs, monkeypatch):
    world = World().open()
    monkeypatch.setattr(following, "BURST_BYTES", 20_480)
    monkeypatch.setattr(following, "MAX_FREE_ENTRIES", 0)
    member = world.members[0]
    member.restart()
    for other in world.members[1:]:
        other.member.follower._charge = lambda *_: None
    mark = len(member.seat.disk)
    for _ in takewhile(lambda _: member.refusal(orders.Propose(world.entry())) is None, range(100)):
        world.commit()
    assert 19_000 < sum(len(read(it).payload) for it in member.seat.disk[mark:]) < 25_000


def test_an_opened_lock_is_stored_without_the_state_beneath():
    world = World().open()
    member = world.members[0]
    world.peer.add(MSAT)
    shown = world.entry(world.take())
    first = member.open_exit(world.channel, shown=shown)
    member.restart()
    assert member.open_exit(world.channel, shown=shown) == first
    [opened] = member.member.membership.promises.opened
    assert (opened.entry, opened.beneath) == (shown, None)


def test_the_largest_states_are_stored_in_pieces_that_count_only_together(tmp_path):
    world = World().open()
    filler = tuple((height, os.urandom(100_000)) for height in range(200))
    state = replace(world.state, channels=(world.channel,) * MAX_CHANNELS, entered=filler)
    event = Certified(state, world.certificate)
    records = EventRecords().write(event, (), 0)
    with Store.create(tmp_path / "records") as store:
        store.append([note(record, world.wallet.wallet_id) for record in records])
        stored = list(map(read, store.read()))
    reader = EventRecords()
    assert not any(map(reader.read, [*stored[:3], *stored[:-1]])) and reader.read(stored[-1]) == event
    with pytest.raises(ValueError, match="missing"):
        list(map(reader.read, stored[::2]))
    host = HostRecords()
    payloads = [encode(Stored(it)) for it in HostRecords().states.write(Reached(state, world.certificate))]
    for payload in payloads:
        assert host.certificate is None and len(payload) < MAX_BODY_BYTES
        host.apply(payload)
    assert host.state == state and all(map(host.needs, payloads))
