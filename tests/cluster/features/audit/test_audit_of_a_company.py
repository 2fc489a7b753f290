"""A company's databases pass an audit across its recoveries, and a recovery hides no violation."""

from __future__ import annotations

from unittest.mock import patch

import pytest
from msgspec.structs import replace
from worlds.audit_plants import CULPRIT, PLANTS, QUORUM, never_closes, storing
from worlds.audited_company import BTC, SUPPLIER, AuditedCompany, audit_of_logs
from worlds.audited_worlds import log_of
from worlds.members import DAY_MS
from worlds.message_proofs import approve_proof, request_proof
from worlds.suppliers import OTHER

from cluster.features.audit import Report
from cluster.protocol.records.journal import (
    AnswerRecord,
    ApproverReplyRecord,
    FinalRecord,
    RosterRecord,
    SignedRecord,
)
from cluster.protocol.records.signer.clocks import BootRecord, RecoveredRecord
from cluster.protocol.records.signer.heads import LineageRecord
from cluster.protocol.records.table import note, read
from cluster.signer.node.policies.payees import payee_rule

OLD = f"old-{CULPRIT}"


@pytest.fixture(scope="module")
def lived(tmp_path_factory: pytest.TempPathFactory) -> AuditedCompany:
    world = AuditedCompany(tmp_path_factory.mktemp("company"))
    world.live()
    world.remember()
    return world


@pytest.fixture
def world(lived: AuditedCompany) -> AuditedCompany:
    lived.rewind()
    return lived


def blamed(report: Report) -> set[tuple[str, str]]:
    return {(rule, finding.party) for rule, finding in report.findings}


def doubted(report: Report) -> set[str]:
    """Return whose records are not proven, in a report without a violation in which every rule lacks something."""
    assert {result.outcome for result in report.results} == {"not proven"}, report.lines
    return {gap.partition(":")[0] for result in report.results for gap in result.gaps}


def notes_on(name: str, report: Report) -> list[str]:
    return [note for result in report.results for note in result.notes if note.startswith(f"{name}:")]


def test_the_history_passes_in_any_order_with_one_note_of_the_restored_node(world: AuditedCompany) -> None:
    report = world.audited()
    assert report.proven, report.lines
    assert all(result.checked >= 12 for result in report.results)
    assert len(notes_on("node3", report)) == 1
    assert audit_of_logs(world.logs()[::-1]).lines == report.lines


def test_without_the_old_database_the_time_before_is_not_proven(world: AuditedCompany) -> None:
    report = world.audited("first-node3")
    assert doubted(report) == {"node3"}
    assert len(notes_on("node3", report)) == 1


def test_an_old_database_that_was_cut_short_proves_nothing_more(world: AuditedCompany) -> None:
    seat, disk = world.old["first-node3"]
    last = max(i for i, record in enumerate(disk) if record.kind == "signed")
    world.old["first-node3"] = seat, disk[:last]
    report = world.audited()
    assert not report.violated
    assert {result.rule for result in report.results if result.gaps} >= {"N2", "N3", "N4", "N6"}


def test_a_missing_database_is_not_proven_and_blames_nobody(world: AuditedCompany) -> None:
    report = world.audited("node0")
    assert doubted(report) == {"no database of node0"}
    assert (report.missing, report.gaps_beyond(["node0"])) == (("node0",), set())


def test_a_restored_disk_with_an_ended_quarantine(world: AuditedCompany) -> None:
    height = len(world.seats[CULPRIT].disk)
    assert world.pay(*QUORUM)
    world.restore_disk(CULPRIT, height)
    assert world.pay(*QUORUM)
    report = world.audited()
    assert report.proven, report.lines
    assert len(notes_on(CULPRIT, report)) == 1
    assert doubted(world.audited(OLD)) == {CULPRIT}


def test_a_state_store_may_lack_the_newest_routine_records(world: AuditedCompany) -> None:
    assert world.pay(*QUORUM)
    world.put_aside(CULPRIT)
    disk = world.seats[CULPRIT].disk
    world.old[OLD][1].append(next(record for record in reversed(disk) if record.kind == "peer-head"))
    world.restart(CULPRIT)
    world.settle(6_000)
    assert world.pay(*QUORUM)
    report = world.audited()
    assert report.proven and len(notes_on(CULPRIT, report)) == 1, report.lines
    assert world.audited(OLD).proven
    world.old[OLD][1].append(next(record for record in disk if record.kind == "judged"))
    assert blamed(world.audited()) == {("N5", CULPRIT)}


def test_a_rebuilt_coordinator_needs_its_old_database(world: AuditedCompany) -> None:
    world.put_aside("relay")
    kept = [record for record in world.seats["relay"].disk if record.kind in {"roster", "roster-link"}]
    world.seats["relay"].disk = [*kept, note(RecoveredRecord(world.now.wall_ms, confirmed=False))]
    world.restart("relay")
    world.settle(11_000)
    assert world.pay()
    assert world.audited().proven
    report = world.audited("old-relay")
    assert [result.rule for result in report.results if result.outcome != "holds"] == ["N1", "N5"]
    assert not report.violated


def test_snapshots_and_a_removed_payee_are_no_violation(world: AuditedCompany) -> None:
    world.disallow("ann")
    world.wait(DAY_MS)
    for name in (*world.running, "relay"):
        world.snapshot(name)
    world.recover_from_seed(CULPRIT)
    assert world.pay(*QUORUM)
    report = world.audited()
    assert report.proven, report.lines


@pytest.mark.parametrize("rule", PLANTS)
def test_a_violation_is_found_also_after_a_recovery(rule: str, world: AuditedCompany) -> None:
    PLANTS[rule](world)
    expected = {(rule, CULPRIT)}
    assert blamed(world.audited()) == expected
    world.claim_recovery(CULPRIT)
    assert blamed(world.audited()) == expected
    world.recover_from_seed(CULPRIT)
    assert blamed(world.audited()) == expected
    assert doubted(world.audited(OLD)) == {CULPRIT}


@pytest.mark.parametrize("rule", ["N2", "N6"])
def test_a_disk_restored_from_after_a_violation_needs_no_old_database(
    rule: str, world: AuditedCompany
) -> None:
    PLANTS[rule](world)
    height = len(world.seats[CULPRIT].disk)
    assert world.pay(*QUORUM)
    world.restore_disk(CULPRIT, height)
    assert blamed(world.audited(OLD)) == {(rule, CULPRIT)}


def test_a_violation_after_a_recovery_needs_no_old_database(world: AuditedCompany) -> None:
    world.recover_from_seed(CULPRIT)
    PLANTS["N2"](world)
    assert blamed(world.audited(OLD)) == {("N2", CULPRIT)}


def test_a_coordinator_that_never_closes_a_request_is_found(world: AuditedCompany) -> None:
    never_closes(world, "relay")
    assert blamed(world.audited()) == {("N1", "relay")}


def test_peers_show_that_a_log_was_rewritten_before_its_recovery(world: AuditedCompany) -> None:
    assert world.pay(*QUORUM) and world.pay(*QUORUM)
    world.claim_recovery(CULPRIT)
    disk = world.seats[CULPRIT].disk
    at = [i for i, record in enumerate(disk) if record.kind == "signed"][-2]
    disk[at] = note(replace(read(disk[at]), at_ms=read(disk[at]).at_ms + 1), disk[at].wallet_id)
    assert ("N5", CULPRIT) in blamed(world.audited())
    assert {name for _, name in blamed(world.audited())} == {CULPRIT}


def test_one_nonce_before_and_after_a_recovery(world: AuditedCompany) -> None:
    assert world.pay(*QUORUM)
    used = next(read(record) for record in reversed(world.seats[CULPRIT].disk) if record.kind == "signed")
    world.recover_from_seed(CULPRIT)
    with storing(world, SignedRecord, lambda body: replace(body, pubnonces=used.pubnonces)):
        assert world.pay(*QUORUM)
    assert blamed(world.audited()) == {("N3", CULPRIT)}


def test_a_backdated_recovery_refills_no_budget(world: AuditedCompany) -> None:
    assert world.pay(*QUORUM, to=SUPPLIER, sats=BTC, by=())
    world.settle(36_000)
    with storing(
        world, RecoveredRecord, lambda body: replace(body, at_ms=body.at_ms - 8 * DAY_MS, confirmed=True)
    ):
        world.recover_from_seed(CULPRIT)
    assert world.pay(*QUORUM, to=SUPPLIER, sats=BTC - 1, by=())
    assert blamed(world.audited()) == blamed(world.audited(OLD)) == {("N4", CULPRIT)}


def test_a_postdated_recovery_excuses_no_payee_without_consents(world: AuditedCompany) -> None:
    world.propose_payee("ann", OTHER, "other")
    honest, me = payee_rule.demands_of, world.node(CULPRIT).roster
    with patch.object(
        payee_rule,
        "demands_of",
        lambda rule, roster, *more: () if roster is me else honest(rule, roster, *more),
    ):
        world.write(CULPRIT, note(RecoveredRecord(world.now.wall_ms + 99 * DAY_MS, confirmed=True)))
        world.wait(3 * DAY_MS)
    assert world.listing(OTHER) == {CULPRIT}
    assert blamed(world.audited()) == {("N6", CULPRIT)}


def test_an_old_database_that_signs_on_after_the_recovery(world: AuditedCompany) -> None:
    world.recover_from_seed(CULPRIT)
    world.settle(36_000)
    assert world.pay(*QUORUM)
    disk = world.seats[CULPRIT].disk
    first = max(i for i, record in enumerate(disk) if record.kind == "request")
    world.old[OLD][1].extend(disk[first:])
    assert ("N5", CULPRIT) in blamed(world.audited())


def abandon_a_recovery(world: AuditedCompany, file: str) -> None:
    """Keep a database that was restored from the culprit's seed phrase and lost before it began a lineage."""
    roster = next(record for record in world.seats[CULPRIT].disk if record.kind == "roster")
    at_ms = world.now.wall_ms
    bodies = (replace(read(roster), at_ms=at_ms), RecoveredRecord(at_ms, confirmed=False))
    world.old[file] = CULPRIT, [note(body) for body in bodies]
    world.settle(1_000)


@pytest.mark.parametrize("attempts", [1, 2])
def test_unfinished_recoveries_cast_no_doubt_on_a_later_one(attempts: int, world: AuditedCompany) -> None:
    for attempt in range(attempts):
        abandon_a_recovery(world, f"attempt{attempt}")
    world.recover_from_seed(CULPRIT)
    world.wait(DAY_MS)
    assert world.pay(*QUORUM)
    report = world.audited()
    assert report.proven, report.lines


def test_an_earlier_lineage_that_signs_after_an_unfinished_recovery_is_not_proven(
    world: AuditedCompany,
) -> None:
    world.claim_recovery(CULPRIT)
    abandon_a_recovery(world, "attempt")
    world.wait(DAY_MS)
    assert world.pay(*QUORUM)
    report = world.audited()
    assert not report.violated
    assert [result.rule for result in report.results if result.gaps] == ["N5"]


def test_an_unfinished_recovery_excuses_no_fork_of_two_other_databases(world: AuditedCompany) -> None:
    height = len(world.seats[CULPRIT].disk)
    assert world.pay(*QUORUM)
    world.put_aside(CULPRIT)
    del world.seats[CULPRIT].disk[height:]
    world.restart(CULPRIT)
    assert world.run(lambda: world.node(CULPRIT).heads.quarantine is not None, ms=11_000)
    abandon_a_recovery(world, "attempt")
    assert ("N5", height) in {(rule, finding.height) for rule, finding in world.audited().findings}


@pytest.mark.parametrize("fork_height", [1, 3])
def test_databases_that_sign_cannot_pass_for_unfinished_recoveries(
    fork_height: int, world: AuditedCompany
) -> None:
    assert world.pay(*QUORUM)
    disk, at_ms = world.seats[CULPRIT].disk, world.now.wall_ms
    roster, boot, signed = (
        next(record for record in disk if isinstance(read(record), kind))
        for kind in (RosterRecord, BootRecord, SignedRecord)
    )
    first = [roster, note(LineageRecord(at_ms, 1)), note(RecoveredRecord(at_ms, False)), boot, signed]
    second = list(first)
    second[fork_height] = note(replace(read(first[fork_height]), at_ms=at_ms + 1))
    if fork_height == 1:
        del first[2]
    logs = [log_of("first", world.key(CULPRIT), first), log_of("second", world.key(CULPRIT), second)]
    assert ("N5", fork_height) in {(rule, finding.height) for rule, finding in audit_of_logs(logs).findings}


def test_a_false_list_of_signers_blames_no_node(world: AuditedCompany) -> None:
    with storing(world, FinalRecord, lambda body: replace(body, signers=(2, 3, 4)), "relay"):
        assert world.pay(*QUORUM)
    assert blamed(world.audited()) == {("N2", "wallet vault")}
    assert blamed(world.audited("node0", "node1")) == {("N2", "wallet vault")}


# Proofs (BIP 322).


def prove(world: AuditedCompany) -> None:
    view = request_proof(world, world.client.book.by_id[world.wallet.wallet_id])
    approve_proof(world, view, QUORUM)
    for name in ("ann", "cara"):
        world.says(name, view.subject.request_id, True)
    assert world.run(lambda: view.final is not None)
    world.settle()


def test_a_proof_is_audited_and_needs_no_budget(world: AuditedCompany) -> None:
    world.recover_from_seed(CULPRIT)
    before = world.audited()
    prove(world)
    report = world.audited()
    assert report.proven, report.lines
    assert [new.checked - old.checked for old, new in zip(before.results, report.results, strict=True)][
        1:4
    ] == [3, 6, 0]


@pytest.mark.parametrize(
    ("rule", "kind", "change"),
    [
        ("N2", SignedRecord, lambda body: None),
        ("N3", SignedRecord, lambda body: replace(body, pubnonces=body.pubnonces[:1] * 2)),
        ("N6", ApproverReplyRecord, lambda body: None),
        ("N6", AnswerRecord, lambda body: None),
    ],
    ids=["no record", "one nonce twice", "no treasurers", "no owner"],
)
def test_a_false_proof_is_found(rule: str, kind: type, change, world: AuditedCompany) -> None:
    with storing(world, kind, change):
        prove(world)
    assert blamed(world.audited()) == {(rule, CULPRIT)}


def test_a_payment_that_is_recorded_as_a_proof_is_found(world: AuditedCompany) -> None:
    assert world.pay(*QUORUM)
    disk = world.seats[CULPRIT].disk
    at = max(i for i, record in enumerate(disk) if record.kind == "signed")
    empty = replace(read(disk[at]), outpoints=(), payments=(), leaving_sats=0, fee_sats=0)
    disk[at] = note(empty, disk[at].wallet_id)
    assert ("N4", CULPRIT) in blamed(world.audited())
