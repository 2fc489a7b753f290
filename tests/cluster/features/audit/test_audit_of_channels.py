# tier: ci
"""The audit replays a channel log from the records of real members and a real host, clean and altered."""

from copy import copy
from functools import cache

import pytest
from msgspec.structs import replace
from stored.stored_channels import SAMPLES, Reopened
from worlds import paying_host, paying_members, repeats
from worlds.audited_worlds import audit_of, blamed, log_of
from worlds.audits import audited
from worlds.channel_changes import dealt
from worlds.channel_members import HOST, Nodes, World
from worlds.channels import Cluster
from worlds.nested import fresh
from worlds.policed import FRIENDS
from worlds.tampering import changed, without

from cluster.features.audit.channels import rule
from cluster.features.channels.host.records import Proposed, Stored
from cluster.features.channels.signer.chain.claiming import Kept
from cluster.io.storage.store import Store
from cluster.protocol.messages.codec import encode as encode_message
from cluster.protocol.records.channel.channel_events import EventRecords
from cluster.protocol.records.channel.channel_payloads import PreimageOpened, record_of
from cluster.protocol.records.channel.channels import (
    ChannelEntryRecord,
    ChannelHostRecord,
    ChannelsBack,
    ChannelStateRecord,
    ChannelsUnproven,
    ChannelTxRecord,
    PaymentBooked,
    PaymentsEnded,
)
from cluster.protocol.records.journal import JudgedRecord, PolicyRecord, RosterRecord, WalletRecord
from cluster.protocol.records.members import SharesKept
from cluster.protocol.records.table import note, read
from cluster.protocol.roster.public_part import PublicPart, write_public_part
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import QuarantineEnded
from lightning.bolt3.tx import Tx
from lightning.claim_fees import Held
from lightning.log import promises
from lightning.log.events import CloseSigned, LockOpened
from lightning.log.steps import Drop, Preimage
from lightning.values import decode, encode
from policy.judging import velocity

ALL_HOLD = dict.fromkeys(("N4", "N6", "N7"), "holds")


def outcomes(report):
    return {result.rule: result.outcome for result in report.results if result.rule in ALL_HOLD}


def gaps(report):
    return "\n".join(report.results[-1].gaps)


def check_blames(report, party, text, of="N7"):
    found = blamed(report, of)
    assert {who for who, _ in found} == {party}, found
    assert any(text in said for _, said in found), found


@cache
def busy():
    """Return a cluster that has paid, failed to pay, restarted from snapshots, been paid, and closed by force."""
    cluster = paying_host.Payers()
    cluster.settle_orders(cluster.ordered())
    refused = cluster.ordered()
    cluster.network.invoices.clear()
    cluster.failure(refused)
    for name in (HOST, "node2"):
        cluster.snapshot(name)
        cluster.restart(name)
    cluster.wait(lambda: cluster.peer.is_live and cluster.member("node2").membership.is_ready)
    cluster.be_paid(cluster.invoice(5_000_000))
    cluster.close(force=True)
    cluster.wait(lambda: cluster.blocks.mempool)
    return cluster


def edited(name, edit):
    return audit_of(busy(), **{name: edit(list(busy().seats[name].disk))})


def event_changed(kind, change, only):
    """Return an edit that changes one of a member's events."""

    def edit(records):
        place = [i for i, record in enumerate(records) if isinstance(read(record), kind)][only]
        reader = EventRecords()
        for record in records[:place]:
            reader.read(read(record))
        event = copy(reader).read(read(records[place]))
        [body] = reader.write(change(event), (), 0)
        return changed(kind, lambda _: body, only=only)(records)

    return edit


def entry_changed(change, only=2):
    return event_changed(ChannelEntryRecord, change, only)


def with_event(world, index, event):
    return {
        f"node{index}": [*world.members[index].seat.disk, note(record_of(event, 0), world.wallet.wallet_id)]
    }


# Honest runs.


def test_a_cluster_that_paid_was_paid_and_exited_is_proven():
    report = audit_of(busy())
    assert outcomes(report) == ALL_HOLD, report.lines
    assert report.results[-1].checked >= 4 * busy().state.height > 40
    assert report.results[3].checked >= 3


def test_the_built_in_policy_needs_no_consents_but_only_with_a_new_channel_wallet():
    nodes = Nodes()
    for name in nodes.node_names:
        nodes.adopt(name, FRIENDS + "change: {nodes: [role0, role1], cooldown: 24h}\n")
    nodes.make_wallet()
    nodes.make_channel_wallet(1)
    assert not blamed(audit_of(nodes))

    disk = list(nodes.seats["node0"].disk)
    plain_at, made_at = (i for i, record in enumerate(disk) if isinstance(read(record), WalletRecord))
    made, built_in = disk[made_at : made_at + 2]
    assert isinstance(read(built_in), PolicyRecord)
    plain_id, lacking = disk[plain_at].wallet_id, disk[: made_at + 1] + disk[made_at + 2 :]
    for_plain = note(read(built_in), plain_id)
    text = read(built_in).text
    assert "role1" in text
    unwatched = nodes.seats["node0"].machine.policies.profiles.entry_of(
        Texts(text.replace("role1", "role0")), made.wallet_id, at_ms=read(built_in).at_ms, policy_ms=0
    )
    for records in (
        [*disk[: made_at + 1], note(unwatched, made.wallet_id), *disk[made_at + 2 :]],
        [*lacking, built_in],
        [*lacking, made, built_in],
        [*disk[: plain_at + 1], for_plain, *disk[plain_at + 1 :]],
        [*disk[:plain_at], note(read(made), plain_id), for_plain, *disk[plain_at:]],
    ):
        check_blames(audit_of(nodes, node0=records), "node0", "loosened its policy", of="N6")


def test_a_booked_payment_is_no_open_request_and_so_is_never_overdue():
    ends = audit_of(busy()).results[0]
    assert ends.rule == "N1" and ends.checked >= 3
    assert not ends.findings and not ends.notes


@pytest.mark.parametrize("file", sorted(SAMPLES.glob("release-*")), ids=lambda file: file.name)
def test_what_earlier_releases_stored_is_proven(file):
    report = audit_of(Reopened(int(file.name.split(".")[0].removeprefix("release-"))))
    assert report.results[-1].outcome == "holds" and report.results[-1].checked > 20, report.lines
    assert not blamed(report, "N4") | blamed(report, "N6")


def test_the_others_fill_the_gap_of_a_sleeper_and_without_them_it_is_named():
    world = World(3, 4).open()
    first = world.state.height + 1
    for _ in range(3):
        world.commit(by=(0, 1, 2))
    world.tell([3])
    world.commit()
    assert audit_of(world.nodes).results[-1].outcome == "holds"
    alone = audit_of(world.nodes, node0=None, node1=None, node2=None)
    assert not blamed(alone, "N7")
    assert f"entries {first} to {first + 2}" in gaps(alone) and "no database of node0" in gaps(alone)


def test_the_host_alone_has_every_entry_but_proves_no_promise():
    report = audit_of(busy(), node0=None, node1=None, node2=None)
    assert report.results[-1].checked == audit_of(busy()).results[-1].checked
    assert report.results[-1].gaps == [f"no database of node{i}" for i in range(3)]


def test_an_older_copy_of_a_members_database_is_not_blamed_for_later_entries():
    world = World().open()
    copy = list(world.members[0].seat.disk)
    world.commit()
    report = audit_of(world.nodes, node0=copy)
    assert not blamed(report, "N7") and "older copy" in gaps(report)


def test_the_command_reads_databases_and_shows_its_progress(tmp_path, capsys, monkeypatch):
    cluster = busy()
    monkeypatch.setattr(rule, "PROGRESS_EVERY", 100)
    for name in (*cluster.node_names, HOST):
        seat, folder = cluster.seats[name], tmp_path / name
        folder.mkdir()
        store = Store.create(folder / "records.sqlite3")
        store.append([*seat.disk, note(RosterRecord(0, encode_message(cluster.roster)))])
        store.close()
        keys = [(bytes([2]) + bytes([i]) * 32,) for i in (1, 2)] if name != HOST else [(), ()]
        rest = (("role",), "") if name != HOST else ((), "tcp://127.0.0.1:5555")
        role = "coordinator" if name == HOST else "node"
        part = PublicPart(1, "regtest", role, name, seat.identity.public, bytes(32), *keys, *rest, "")
        (folder / "public.json").write_bytes(write_public_part(part, seat.identity))
    _, rules, said = audited([str(folder) for folder in tmp_path.iterdir()], capsys)
    assert (rules["N4"], rules["N7"]) == ("holds", "holds"), said
    assert "replayed 100 of " in said


# Altered records.


def forged(ack):
    return replace(ack, signature=bytes(64))


EDITS = {
    "an invalid entry": entry_changed(
        lambda it: replace(it, entry=replace(it.entry, steps=(Drop(fresh()),)))
    ),
    "does not follow from entry": entry_changed(lambda it: replace(it, state=replace(it.state, used_ids=()))),
    "with an invalid signature": entry_changed(lambda it: replace(it, ack=forged(it.ack))),
    "that is not in its record log": without(ChannelEntryRecord, only=0),
    "a record about channels is malformed": without(ChannelEntryRecord, only=1),
    "an invalid certificate": event_changed(
        ChannelStateRecord,
        lambda it: replace(it, certificate=replace(it.certificate, acks=it.certificate.acks[:2])),
        0,
    ),
    "made a second nonce": entry_changed(
        lambda it: replace(it, nonces=((it.state.channels[0].id, 0),) * 2), -1
    ),
    "is malformed": changed(ChannelEntryRecord, lambda body: replace(body, payload=b"\xc1z?"), only=-1),
}


@pytest.mark.parametrize("text", EDITS)
def test_an_altered_record_of_a_member_names_that_member_alone(text):
    check_blames(edited("node0", EDITS[text]), "node0", text)


def test_an_invalid_entry_of_the_host_is_found():
    def invalid(records):
        entry = replace(next(p.entry for p in proposals(records)), height=99)
        return [
            *records,
            note(ChannelHostRecord(0, encode(Stored(Proposed(entry)))), busy().wallet.wallet_id),
        ]

    def proposals(records):
        items = (
            decode(b.payload, Stored).item for b in map(read, records) if isinstance(b, ChannelHostRecord)
        )
        return (item for item in items if isinstance(item, Proposed))

    check_blames(edited(HOST, invalid), HOST, "an invalid entry at height 99")


def test_members_that_ran_from_old_disks_and_certified_a_rival_entry_are_named():
    world = World().open()
    seats = [(member.seat, list(member.seat.disk), member.seat.anchor) for member in world.members]
    before = world.state, world.certificate
    world.commit()
    left = [log_of(f"left {seat.name}", seat.identity.public, seat.disk) for seat, _, _ in seats]
    world.state, world.certificate = before
    for member, (seat, disk, anchor) in zip(world.members, seats, strict=True):
        seat.disk, seat.anchor = disk, anchor
        member.restart()
    world.members[0].acknowledge(world.entry(Preimage(bytes(32))))
    check_blames(audit_of(world.nodes, *left), "node0", "acknowledged two entries")
    world.commit(Preimage(bytes(32)))
    found = blamed(audit_of(world.nodes, *left), "N7")
    assert ("wallet channels", f"two entries are certified at height {world.state.height}") in found


def test_an_old_exit_lock_an_unaccepted_preimage_and_a_close_with_an_htlc_are_broken_promises():
    world = World().open()
    old = world.channel
    world.peer.add()
    world.receive()
    for event, text in (
        (LockOpened(old), "whose current lock was 1"),
        (PreimageOpened(fresh(), bytes(33)), "had not accepted"),
        (CloseSigned(old.id), "while its balances could change"),
    ):
        check_blames(audit_of(world.nodes, **with_event(world, 1, event)), "node1", text)


def test_a_revoked_commitment_is_found_by_its_signature_if_the_openers_hide_their_records(monkeypatch):
    world = World().open()
    old = world.channel.ours[0]
    tx = world.exit_tx(old, world.exit_openings(old, [0, 1]))
    monkeypatch.setattr(promises, "listed", lambda held: ())
    world.receive()
    assert {who for who, text in blamed(audit_of(world.nodes), "N7") if "vouched" in text} == {
        "node0",
        "node1",
    }
    kept = note(ChannelTxRecord(0, encode(Kept(Held(world.channel.id, None, tx, 0)))), world.wallet.wallet_id)
    report = audit_of(world.nodes, node0=None, node1=None, node2=[*world.members[2].seat.disk, kept])
    check_blames(report, "the members", "completed commitment 0")


@pytest.mark.parametrize("locktime", [-1, 2**32])
def test_a_stored_transaction_that_cannot_be_encoded_does_not_stop_the_audit(locktime):
    held = Held(busy().channel_id, None, Tx((), (), locktime), 0)
    kept = note(ChannelTxRecord(0, encode(Kept(held))), busy().wallet.wallet_id)
    assert outcomes(edited("node0", lambda records: [*records, kept])) == ALL_HOLD


# Restored and replaced members.


@pytest.mark.parametrize(("t", "n"), [(3, 4), (2, 3)])
def test_a_member_that_came_back_is_not_blamed_unless_it_did_so_by_itself(t, n):
    cluster = Cluster(t, n).accept()
    seat = cluster.seats["node0"]
    copy = list(seat.disk)
    cluster.exchange()
    cluster.stop("node0")
    lost, seat.disk = log_of("lost", seat.identity.public, seat.disk), copy
    cluster.restart("node0")
    cluster.answer("node0", QuarantineEnded())
    cluster.wait(lambda: cluster.member("node0").membership.is_ready)
    report = audit_of(cluster)
    assert not blamed(report, "N7") and "node0 has lost records" in gaps(report)
    assert audit_of(cluster, lost).results[-1].outcome == "holds"

    again = [note(body, cluster.wallet.wallet_id) for body in (ChannelsUnproven(0), ChannelsBack(0, 9))]
    opened = note(record_of(LockOpened(cluster.channel), 0), cluster.wallet.wallet_id)
    for records, text in (
        (again, "without a certified `back` step"),
        ([again[0], opened], "although it may have lost records"),
    ):
        check_blames(audit_of(cluster, node0=[*seat.disk, *records]), "node0", text)
    assert not blamed(audit_of(cluster, node0=[*seat.disk, opened]), "N7"), "an exit may need its help"


@pytest.mark.skipif(not repeats.ALL, reason="set ASSENT_STORIES=all")
def test_the_log_is_followed_across_a_change_of_members():
    cluster = dealt().resume()
    cluster.exchange()
    report = audit_of(cluster)
    assert outcomes(report) == ALL_HOLD, report.lines
    assert report.results[-1].notes == [
        f"wallet channels: its channel log has {cluster.state.height} certified entries"
    ]

    wallet_id, disk = cluster.wallet.wallet_id, list(cluster.seats["node1"].disk)
    closed = note(record_of(CloseSigned(cluster.channel_id), 0), wallet_id)
    last = max(
        i
        for i, record in enumerate(disk)
        if isinstance(read(record), SharesKept) and read(record).retiring is not None
    )
    states = [i for i, record in enumerate(disk[:last]) if isinstance(read(record), ChannelStateRecord)]
    disk.insert(states[-1], closed)
    assert any("in its retirement" in text for _, text in blamed(audit_of(cluster, node1=disk), "N7"))


# Payments.


def cheaper(body):
    return replace(body, ends=tuple((key, of, sats and 1) for key, of, sats in body.ends))


@pytest.mark.parametrize(
    ("of", "text", "edit"),
    [
        ("N4", "differs from the client's", changed(PaymentBooked, lambda body: replace(body, sats=1))),
        ("N4", "that the channel log charges 4_001", changed(PaymentsEnded, cheaper)),
        ("N6", "is not in its record log", without(PaymentBooked)),
        (
            "N6",
            "had not approved",
            lambda records: [r for r in records if not isinstance(read(r), JudgedRecord)],
        ),
        (
            "N6",
            "differs from the request",
            changed(PaymentBooked, lambda body: replace(body, spend_id=fresh())),
        ),
    ],
)
def test_an_altered_booking_is_found(of, text, edit):
    check_blames(edited("node1", edit), "node1", text, of)


@pytest.mark.parametrize(("per", "fitting"), [("", 2), (", per: kind", 4)])
def test_payments_count_against_the_budget_unless_they_failed(per, fitting, monkeypatch):
    text = paying_members.policy(
        "{name: all, when: {pays_only: anyone}, then: approve}", f"[{{window: 1d, sum: 420sat{per}}}]"
    )
    world = paying_members.Payers(text=text)
    failed = world.order()
    world.commit(world.pay(failed))
    world.commit(paying_members.End(failed.payment))
    assert [world.tags(world.order()) == {None} for _ in range(fitting + 1)] == [True] * fitting + [False]
    assert audit_of(world.nodes).results[3].outcome == "holds"

    monkeypatch.setattr(velocity, "payments_part" if per else "node_part", lambda limit, *_: 2 * limit)
    assert world.tags(world.order(), by=[0]) == {None}
    check_blames(audit_of(world.nodes), "node0", "exceeded its share", "N4")
