"""Backups, recovery, evidence and the audit in a cluster whose members have changed."""

import dataclasses
import json
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.policed import FRIENDS
from worlds.seeded import SeededWorld, datadir_in, recovered, seed_of

from assent._client.addresses.addresses import mark_used, new_address
from assent._client.backups.backups import export_backup, verify_copy
from assent._client.backups.events import CopyOutdated
from assent._device.auditing.audit import load_record_log
from assent._device.directory.roster import device_history
from assent._device.recover.events import CompanionRemoved, EpochRestored
from assent._device.recover.from_store import store_location
from assent.cli.commands import run
from cluster.admin.status.evidence import EvidenceHandler, WalletWithBackup
from cluster.devices.queries.activity import read_activity
from cluster.errors import ClusterError
from cluster.features.audit import Run, audit
from cluster.features.pairing.protocol.admission.plan import Pending, Plan
from cluster.features.phone.device.backup import Papers, packed, read_parcel, unpacked
from cluster.features.phone.device.joining.recovering import again, papers_of
from cluster.io.settings.files import profile_of_texts
from cluster.io.state_store.batches import Position
from cluster.io.state_store.writing import Writer
from cluster.io.storage.store import Store
from cluster.process.backup_files import refresh_backups
from cluster.process.party import opened
from cluster.process.state_mirror import open_store, sealer_of
from cluster.protocol.evidence.file import read_evidence
from cluster.protocol.evidence.proof import NotProven, prove
from cluster.protocol.members.copies import MAX_COPIED_BYTES, copied_links, history_of, verified_history
from cluster.protocol.members.exchange import accept, everything
from cluster.protocol.members.history import id_of
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import ACKNOWLEDGEMENT, LINK, Edits, Member, Proposal
from cluster.protocol.messages.changes.members import MAX_LINKS, Link
from cluster.protocol.messages.codec import MessageSigner, encode, open_inner
from cluster.protocol.messages.kinds import Final, Kind, PartialSignatures
from cluster.protocol.messages.spending.activity import ActivityEntry
from cluster.protocol.records.journal import ComplaintRecord, RequestRecord
from cluster.protocol.records.members import LinkRecord, Suspended
from cluster.protocol.records.table import note, read
from cluster.protocol.requests.subject import describe
from cluster.protocol.wallets.backup import BackupError, read_backup, write_backup
from cluster.protocol.wallets.backup_channels import rules_in, settings_in
from cluster.protocol.wallets.backup_paper import qr_parts


@dataclass
class Story:
    """A cluster after a payment and two changes, with a backup and node0's disk from each epoch."""

    world: SeededWorld
    files: dict[int, Path]
    disks: dict[int, list]


@pytest.fixture(scope="module")
def story(tmp_path_factory):
    world, folder = (
        SeededWorld(FRIENDS + "change: {cooldown: 2s, or_after: 5s}\n"),
        tmp_path_factory.mktemp("backups"),
    )
    told = Story(world, {}, {})
    world.wallet = world.make_wallet()
    world.settle(6_000)
    assert world.pays()
    second = world.newcomer("second", "coordinator", endpoint="tcp://127.0.0.1:5556")
    cara = world.newcomer("cara", "person", roles=("treasurer",))
    joining = world.edits(world.newcomer("dora", "client"), world.newcomer("till", "viewer"), second, cara)
    replacing = world.edits(world.newcomer("laptop", "client", name="client", replaces="client"))
    for epoch, edits in enumerate((None, joining, replacing), 1):
        if edits:
            world.change(edits)
        told.files[epoch], told.disks[epoch] = folder / f"{epoch}.json", list(world.seats["node0"].disk)
        told.files[epoch].write_bytes(world.backup())
    assert world.roster_store("node1").history.final.number == 3
    return told


@pytest.fixture(autouse=True)
def quick_fingerprints(monkeypatch):
    monkeypatch.setattr("cluster.protocol.roster.roster.WORDS_MEMORY_BYTES", 64 * 1024)


def backup_in(story, epoch):
    return read_backup(story.files[epoch].read_bytes())[0]


def signed_link(world, parent, edits, *nodes):
    """Return a link that these nodes have signed without asking anybody."""
    signatures = world.roster_store("node1").history.signatures
    link = Link(
        parent.id,
        parent.number + 1,
        signatures.statement(Proposal(9, edits), world.seats["node1"].identity),
        (),
    )
    return replace(
        link, signatures=tuple(signatures.sign(LINK, id_of(link), world.seats[n].identity) for n in nodes)
    )


def code_of(call, *args):
    with pytest.raises(ClusterError) as raised:
        call(*args)
    return raised.value.code


# Backups.


def test_only_a_backup_with_links_has_version_2(story):
    first, third = (json.loads(story.files[epoch].read_bytes()) for epoch in (1, 3))
    assert (first["version"], third["version"], third["epoch"]) == (1, 2, 3)
    assert third.keys() - first.keys() == {"epoch", "links"}


def test_a_printout_gains_only_optional_codes(story):
    first, third = qr_parts(backup_in(story, 1)), qr_parts(backup_in(story, 3))
    assert third[: len(first)] == first
    assert read_backup("\n".join(reversed(third)).encode())[0] == backup_in(story, 3)
    with pytest.raises(BackupError, match="omit all ASSENT1/LINKS"):
        read_backup("\n".join(third[:-1]).encode())


@pytest.mark.parametrize("fault", ["one signature", "no parent", "wrong epoch"])
def test_a_backup_with_false_links_is_refused(story, tmp_path, fault):
    backup = backup_in(story, 3)
    first, last = backup.links
    links = {"one signature": (first, replace(last, signatures=last.signatures[:1])), "no parent": (last,)}
    file = tmp_path / "false.json"
    file.write_bytes(write_backup(backup.with_links(links.get(fault, (first,)), 3)))
    assert code_of(recovered, tmp_path, "node", "node1", file) == "invalid-backup"


def test_a_key_that_a_losing_rival_removed_stays_out(story):
    world, backup = story.world, backup_in(story, 3)
    second = history_of(backup_in(story, 2)).current
    rival = signed_link(world, second, Edits(removed=(world.key("dora"),)), "node0", "node1")
    history = history_of(backup.with_links((*backup.links, rival), 3))
    assert world.key("dora") in history.removed
    assert history.current.id == history_of(backup).current.id
    peer, behind = RosterStore(world.roster, b""), RosterStore(world.roster, b"")
    peer.history = history
    assert not accept(behind, everything(peer), 0, behind.apply)
    assert (behind.history.removed, behind.history.final.number) == (history.removed, 3)


def test_the_most_links_of_five_nodes_fit_and_a_smaller_file_keeps_an_earlier_epoch(story):
    backup = backup_in(story, 3)
    link = backup.links[-1]
    of_five = replace(link, signatures=link.signatures[:1] * 5, acknowledgements=link.signatures[:1] * 5)
    assert MAX_LINKS * len(encode(of_five)) <= MAX_COPIED_BYTES
    assert copied_links(history_of(backup), len(encode(backup.links[0]))) == backup.links[:1]


def test_a_node_rewrites_its_backup_after_a_link_and_its_last_acknowledgement(story, tmp_path):
    world, backup, file = story.world, backup_in(story, 3), tmp_path / "vault.json"
    party = SimpleNamespace(datadir=SimpleNamespace(backup_file=lambda _: file), roster_exact=backup.roster)
    first, last = backup.links
    open_link = replace(last, acknowledgements=last.acknowledgements[:2])
    later = signed_link(
        world, history_of(backup).current, Edits(removed=(world.key("till"),)), "node0", "node1"
    )
    for links, is_rewritten in (((), 1), ((first,), 1), ((first, open_link), 1), ((first, last, later), 0)):
        settings = settings_in(world.backup())
        file.write_bytes(
            write_backup(
                backup.with_links(links, len(links) + 1), settings=settings, rules=rules_in(world.backup())
            )
        )
        told = []
        refresh_backups(
            party,
            world.node("node1"),
            world.watch.judges["node1"].inner,
            lambda *t, told=told: told.append(t),
        )
        assert (len(told), file.read_bytes() == world.backup()) == (is_rewritten, is_rewritten)


def test_a_backup_is_never_replaced_by_one_that_cannot_be_read(story, tmp_path, monkeypatch):
    world, file, node = story.world, tmp_path / "vault.json", story.world.node("node1")
    backup = backup_in(story, 3)
    history, (second, third) = history_of(backup), backup.links
    rival = signed_link(
        world, history.epochs[second.parent], world.edits(world.newcomer("eve", "viewer")), *world.node_names
    )
    acks = (
        history.signatures.sign(ACKNOWLEDGEMENT, id_of(rival), world.seats[n].identity)
        for n in world.node_names
    )
    # Stolen nodes hold back their acknowledgements of a link that lost, until the winner is final.
    split = verified_history(world.roster, (rival, second, third))
    split.add(split.verified(replace(rival, acknowledgements=tuple(acks))))
    monkeypatch.setattr(node.members.roster_store, "history", split)
    file.write_bytes(story.files[3].read_bytes())
    party = SimpleNamespace(datadir=SimpleNamespace(backup_file=lambda _: file), roster_exact=backup.roster)
    refresh_backups(party, node, world.watch.judges["node1"].inner, lambda *_: None)
    assert history_of(read_backup(file.read_bytes())[0]).current.id == id_of(third)


def with_late_loser(story):
    """Return the backup of epoch 3, and behind its final link a rival that removes `till`."""
    world, backup = story.world, backup_in(story, 3)
    second = history_of(backup_in(story, 2)).current
    rival = signed_link(world, second, Edits(removed=(world.key("till"),)), "node0", "node1")
    return backup.with_links((*backup.links, rival), 3)


def test_a_newcomer_learns_the_removals_of_a_rival_that_lost(story):
    world, backup = story.world, with_late_loser(story)
    dora = history_of(backup).current.members[world.key("dora")]
    plan = Plan(
        backup.roster, backup.links, world.key("node1"), Proposal(1, Edits((dora,))), bytes(32), bytes(32)
    )
    assert plan.roster_store(b"").roster.standing(world.key("till")).is_gone
    for pending, later in ((plan, ()), (replace(plan, links=()), backup.links)):
        roster_store = RosterStore.of(Pending(1, pending).records(dora.identity, later, 0), dora.identity)
        assert (
            roster_store.roster.standing(world.key("till")).is_gone,
            roster_store.history.final.number,
        ) == (
            True,
            3,
        )


def test_a_client_learns_the_removals_of_a_rival_that_lost_from_a_copy(story, tmp_path):
    recovered(tmp_path, "client", "dora", story.files[2])
    (tmp_path / "copy.json").write_bytes(write_backup(with_late_loser(story)))
    verify_copy(datadir_in(tmp_path), tmp_path / "copy.json", lambda event: None)
    assert story.world.key("till") in device_history(datadir_in(tmp_path)).removed


# Recovery.


def test_backups_of_several_epochs_restore_the_newest_without_a_replaced_companion(story, tmp_path):
    events = []
    node = recovered(
        tmp_path, "node", "node0", story.files[1], story.files[3], story.files[2], progress=events.append
    )
    assert node.beside == ("coordinator",)
    assert {CompanionRemoved("client", "client"), EpochRestored(3)} <= set(events)
    datadir = datadir_in(tmp_path)
    assert {device_history(one).current.number for one in (datadir, datadir.beside("coordinator"))} == {3}
    assert read_backup(datadir.backup_file("vault").read_bytes())[0].epoch == 3


def test_a_state_store_restores_the_links(story, tmp_path):
    (tmp_path / "store").mkdir(mode=0o700)
    location, keys = store_location(str(tmp_path / "store"), "", None, None), seed_of("node0").keys("regtest")
    writer = Writer(sealer_of(location, keys), story.world.roster.cluster_id, 3, story.world.random.randbytes)
    store = open_store(location, keys)
    store.put_objects(writer.attempt(Position(), story.disks[3], 0).items)
    store.close()
    assert recovered(tmp_path, "store", "node0", location).beside == ("coordinator",)
    assert device_history(datadir_in(tmp_path).beside("coordinator")).current.number == 3


@pytest.mark.parametrize(
    ("role", "name"), [("client", "dora"), ("coordinator", "second"), ("viewer", "till"), ("person", "cara")]
)
def test_a_later_member_is_recovered_from_a_backup_that_has_it(story, tmp_path, role, name):
    assert code_of(recovered, tmp_path, role, name, story.files[1]) == "not-in-roster"
    recovered(tmp_path, role, name, story.files[2])
    with opened(datadir_in(tmp_path)) as party:
        assert party.roster.role_of(story.world.key(name)) == role


def test_a_replaced_seed_recovers_nothing_and_its_successor_takes_the_name(story, tmp_path):
    assert (
        code_of(recovered, tmp_path, "client", "client", story.files[1], story.files[3]) == "member-removed"
    )
    assert not (tmp_path / "new").exists()
    assert recovered(tmp_path, "client", "client", story.files[3], seat="laptop").wallets == ("vault",)


def test_a_client_accepts_a_copy_of_any_epoch_and_learns_from_a_newer_one(story, tmp_path, capsys):
    recovered(tmp_path, "client", "dora", story.files[2])
    datadir, events = datadir_in(tmp_path), []
    assert [verify_copy(datadir, story.files[epoch], events.append).epoch for epoch in (3, 1)] == [3, 1]
    assert events == [CopyOutdated(str(story.files[1]), 1, 3)]
    assert read_backup(export_backup(datadir, "").content)[0] == backup_in(story, 3)
    shown = []
    for words in (["--datadir", str(datadir.root)], *([str(story.files[epoch])] for epoch in (3, 2, 1))):
        assert run(["roster", "show", "--json", *words]) == 0
        shown.append(json.loads(capsys.readouterr().out))
    own, third, second, first = (roster["epoch_words"] for roster in shown)
    assert own == third != second != first
    assert len({tuple(roster["words"]) for roster in shown}) == 1


def test_a_start_that_is_carried_by_hand_does_not_move_the_gap_limit(story, tmp_path):
    recovered(tmp_path, "viewer", "till", story.files[2])
    datadir = datadir_in(tmp_path)

    def receive():
        return new_address(lambda event: None, datadir, "", sync=False).index

    mark_used(datadir, "", 995, 0)
    assert receive() == 998
    assert code_of(receive) == "index-beyond-gap"
    mark_used(datadir, "", 1_000, 0)
    assert receive() == 1_002


def test_acknowledgements_that_a_client_has_not_fetched_do_not_fail_its_doctor(
    story, tmp_path, capsys, monkeypatch
):
    monkeypatch.setattr("assent._device.checks.doctor._check_backend", lambda *_: ())
    backup, file = backup_in(story, 2), tmp_path / "early.json"
    file.write_bytes(write_backup(backup.with_links((replace(backup.links[0], acknowledgements=()),), 2)))
    for role, name, kind in (("client", "dora", "reminders"), ("node", "node1", "found")):
        (tmp_path / role).mkdir(mode=0o700)
        recovered(tmp_path / role, role, name, file)
        code = run(["doctor", "--json", "--datadir", str(datadir_in(tmp_path / role).root)])
        assert "epoch-unacknowledged" in [item["code"] for item in json.loads(capsys.readouterr().out)[kind]]
        assert code == (3 if kind == "found" else 0)


def test_a_phone_is_restored_with_the_links_of_its_parcel_or_file(story):
    world = story.world
    host = SimpleNamespace(now=lambda: world.now, random=world.random.randbytes)
    papers = papers_of(story.files[3].read_text())
    assert [read_backup(text.encode())[0] for text in papers.backups] == [backup_in(story, 1)]
    device, records = again(seed_of("node2"), papers, b"passkey", bytes(32), "", host, {})
    assert sum(record.kind == "roster-link" for record in records) == 2
    for kept in (papers, Papers(papers.roster)):
        parcel = packed(device, kept, seed_of("node2").keys("regtest").sealing_key())
        assert unpacked(read_parcel(parcel), seed_of("node2")) == kept
    assert code_of(again, seed_of("client"), papers, b"passkey", bytes(32), "", host, {}) == "member-removed"


# Evidence and the audit.


def test_a_former_clients_request_is_listed_only_if_it_was_signed(story):
    world, roster = story.world, story.world.node("node1").roster
    [kept] = [read(record) for record in world.seats["coord"].disk if record.kind == "final"]
    final = Final(signatures=kept.signatures, transaction=kept.transaction, signers=kept.signers)
    signed = ActivityEntry(world.paid.subject.request_id, world.paid.request, (), (), final)
    [listed] = read_activity([signed], world.wallet, roster, 0)
    assert roster.standing(listed.subject.client).is_gone
    assert roster.name_of(listed.subject.client) == "client"
    assert not read_activity([replace(signed, final=None)], world.wallet, roster, 0)


def test_evidence_has_links_only_if_a_later_member_signed_in_it(story):
    world, node = story.world, story.world.seats["node1"]
    request = world.paid.request
    assert request is not None
    for seat, version in (("client", 1), ("dora", 2)):
        signer = MessageSigner(world.seats[seat].identity, world.roster.cluster_id, bytes(16))
        body = open_inner(request, Kind.REQUEST).body
        ids = {"wallet_id": world.wallet.wallet_id, "expires_at_ms": world.now.wall_ms}
        ids["request_id"] = describe(world.wallet, body, world.key(seat)).request_id
        asked = signer.send(Kind.REQUEST, world.key("coord"), body, **ids)
        signer = MessageSigner(world.seats["node2"].identity, world.roster.cluster_id, bytes(16))
        reply = signer.send(
            Kind.PARTIAL_SIGNATURES, world.key("coord"), PartialSignatures((bytes(32),) * 9, bytes(32)), **ids
        )
        complaint = ComplaintRecord(0, world.key("node2"), "psig-count", (reply,))
        disk = [*node.disk, note(RequestRecord(0, asked)), note(complaint)]
        held = WalletWithBackup(world.wallet, backup_in(story, 1))
        handler = EvidenceHandler(
            lambda disk=disk: disk, world.node("node1").roster, lambda _, held=held: held
        )
        file = handler.handle({"id": handler.handle({}).evidence[0].id}).file
        assert json.loads(file)["version"] == version
        evidence = read_evidence(file.encode())
        assert prove(evidence).name == "node2"
    with pytest.raises(NotProven, match="not from a client"):
        prove(replace(evidence, wallet=evidence.wallet.with_links(())))


def audited(story, folder, **disks):
    """Audit the logs of the nodes and the first coordinator, with these in place of their own. Return rule N6."""
    logs = []
    for name in (*story.world.node_names, "coord"):
        store = Store.create(folder / name)
        store.append(disks.get(name, story.world.seats[name].disk))
        store.close()
        logs.append(dataclasses.replace(load_record_log(folder / name), identity=story.world.key(name)))
    return audit(Run.of(logs, [], profile_of_texts))


def signer_of(story):
    """Return a node that signed the payment, its records, and the place of that signature."""
    for name in story.world.node_names:
        disk = story.world.seats[name].disk
        if "signed" in (kinds := [record.kind for record in disk]):
            return name, disk, kinds.index("signed")
    raise AssertionError


def blamed(report):
    return {(finding.party, finding.text) for rule, finding in report.findings if rule == "N6"}


def test_the_audit_accepts_logs_of_different_epochs_and_payments_of_former_clients(story, tmp_path):
    assert not audited(story, tmp_path, node0=story.disks[2]).findings


@pytest.mark.parametrize("why", ["was not a member", "had suspended"])
def test_the_audit_finds_a_signature_for_a_client_that_was_out(story, tmp_path, why):
    name, disk, place = signer_of(story)
    early = [note(LinkRecord(0, link)) for link in backup_in(story, 3).links]
    if why == "had suspended":
        early = [note(Suspended(0, story.world.key("client")))]
    found = blamed(audited(story, tmp_path, **{name: [*disk[:place], *early, *disk[place:]]}))
    assert any(party == name and "signed for client" in text and why in text for party, text in found)


@pytest.mark.parametrize("dropped", ["proposal-answered", "link-signed"])
def test_the_audit_finds_a_link_signed_without_the_owners_approval(story, tmp_path, dropped):
    disk = [record for record in story.world.seats["node2"].disk if record.kind != dropped]
    found = blamed(audited(story, tmp_path, node2=disk))
    assert any(party == "node2" and "its owner" in text for party, text in found)


def test_the_audit_reports_rivals_false_links_and_a_fork_behind_a_final_epoch(story, tmp_path):
    world, history = story.world, verified_history(story.world.roster)
    forked = []
    for number in range(3):
        viewer = Member("viewer", f"v{number}", bytes([number + 1]) * 32, bytes([number + 9]) * 32)
        forked.append(signed_link(world, history.current, Edits((viewer,)), "node0", "node1"))
        history.add(forked[-1])
    false = signed_link(world, history.current, Edits(removed=(viewer.identity,)), "node1")
    disk = [*world.seats["coord"].disk, *(note(LinkRecord(0, link)) for link in (*forked, false))]
    report = audited(story, tmp_path, coord=disk)
    assert {party for party, text in blamed(report) if "epoch 4 that forks behind" in text} == {
        "node0",
        "node1",
    }
    assert {party for party, text in blamed(report) if "invalid change" in text} == {"coord"}
    assert any("epoch 2" in note and "lost to a rival" in note for note in report.results[-1].notes)
