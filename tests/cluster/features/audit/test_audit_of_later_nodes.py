"""The audit judges each record by its share epoch, and finds nodes that break the rules of resharing."""

import pytest
from msgspec.structs import replace
from worlds.audited_worlds import audit_of, blamed
from worlds.forging import Forger
from worlds.liars import Liar
from worlds.members import DAY_MS
from worlds.nodes import OPEN, started

from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.share_chain import is_share_link, wrapped
from cluster.protocol.members.statements import ACKNOWLEDGEMENT
from cluster.protocol.records.members import (
    LinkRecord,
    NodeJoined,
    ShareCertified,
    ShareDealt,
    StatementRecord,
)
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note, read
from cluster.protocol.requests.drills import copy_digest
from frost.reshare import make_link

BUDGETED = OPEN.replace("velocity: unlimited", "velocity: [{window: 24h, sum: 10_000_000sat}]")


def drill(world):
    wallet = world.current(world.wallet)
    _, step = world.client.drill(wallet, copy_digest(wallet), world.now, world.entropy())
    world.perform("client", step)
    world.settle(12_000)


@pytest.fixture(scope="module")
def grown():
    """A 2-of-3 that pays and drills in three share epochs: it replaces `node1`, and then becomes a 3-of-5."""
    world = started(policy=BUDGETED)
    assert world.signers(world.wallet, "node0") == {"node1", "node2"}
    drill(world)
    world.stop("node1")
    edits = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.LOST)
    world.change_nodes(edits, BUDGETED, "node0", "node2")
    world.wait(2 * DAY_MS)
    assert world.signers(world.wallet, "node0") == {"new1", "node2"}
    world.snapshot("node0")
    edits = world.node_edits("node0", world.new_node("office"), world.new_node("shop"), t=3)
    world.change_nodes(edits, BUDGETED, "node0", "node2", "new1")
    world.wait(2 * DAY_MS)
    assert world.signers(world.wallet, "node0", "node2") == {"new1", "office", "shop"}
    drill(world)
    return world


def place_of(disk, kind):
    return [record.kind for record in disk].index(kind)


def with_entry(disk, place, entry):
    return [*disk[:place], note(entry), *disk[place:]]


def test_an_honest_history_of_changes_is_proven(grown):
    report = audit_of(grown)
    assert report.proven, report.lines
    assert all(any(r.kind == "drill-signed" for r in grown.seats[seat].disk) for seat in ("node1", "shop"))


def test_a_replaced_nodes_missing_log_is_a_gap_under_a_name_of_its_own(grown):
    report = audit_of(grown, node1=None)
    assert not report.findings
    gaps = {gap for result in report.results for gap in result.gaps}
    assert gaps == {f"no database of node1 (old, {grown.key('node1').hex()[:8]})"}


def test_the_logs_of_later_nodes_suffice_to_verify_the_wallet(grown):
    report = audit_of(grown, node0=None, node1=None, node2=None, coord=None)
    assert not report.findings and report.results[3].checked == 4


def test_a_coordinator_is_not_blamed_for_the_missing_logs_of_its_signers(grown):
    assert not audit_of(grown, **dict.fromkeys(grown.node_names)).findings


def test_a_wallet_that_later_nodes_made_is_audited():
    world = started()
    world.stop("node1")
    edits = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.LOST)
    world.change_nodes(edits, OPEN, "node0", "node2")
    world.look_up("client")
    world.roster, first = world.client.roster, world.roster
    charter, world.roster = world.charter(1, "second"), first
    world.charter = lambda *_: charter
    world.node_names, everyone = ("node0", "new1", "node2"), world.node_names
    second = world.make_wallet(1, "second")
    assert world.signers(second, "node0") == {"new1", "node2"}
    world.node_names = everyone
    report = audit_of(world)
    assert report.proven and report.results[3].checked == 2, report.lines


def test_a_newcomer_that_signs_within_its_first_window_is_found(grown):
    disk = grown.seats["shop"].disk
    place = place_of(disk, "signed")
    late = with_entry(disk, place, NodeJoined(read(disk[place]).budget_ms - 1))
    [(party, text)] = blamed(audit_of(grown, shop=late), "N4")
    assert party == "shop" and "after joining" in text


def test_a_signature_in_an_epoch_that_the_node_had_left_is_found(grown):
    disk = grown.seats["new1"].disk
    links = [read(record).link for record in disk if record.kind == "roster-link"]
    place = place_of(disk, "signed")
    early = [*disk[:place], *(note(LinkRecord(0, link)) for link in links), *disk[place:]]
    report = audit_of(grown, new1=early)
    assert ("node1", "the recorded session id does not match the signing order") in blamed(report, "N3")
    assert any("not a valid quorum" in text for _, text in blamed(report))


def test_a_node_that_dealt_without_having_signed_the_change_is_found(grown):
    disk = [record for record in grown.seats["node2"].disk if record.kind != "link-signed"]
    assert ("node2", "dealt its share for a change that it had not signed") in blamed(
        audit_of(grown, node2=disk)
    )


def test_a_node_that_hides_its_dealing_is_found(grown):
    disk = [record for record in grown.seats["node2"].disk if record.kind != "share-dealt"]
    assert ("node2", "dealt its share without a record of doing so") in blamed(audit_of(grown, node2=disk))


def test_a_node_that_dealt_for_an_unknown_change_is_found(grown):
    disk = [*grown.seats["node2"].disk, note(ShareDealt(0, bytes(32), bytes(32), bytes(8)))]
    assert blamed(audit_of(grown, node2=disk)) == {
        ("node2", "dealt its share for a change that was not open in its log")
    }


@pytest.mark.parametrize(
    ("kind", "text"),
    [("share-certified", "certified new shares"), ("roster-link", "acknowledged new shares")],
)
def test_a_node_that_takes_part_after_losing_records_is_found(grown, kind, text):
    disk = grown.seats["node2"].disk
    places = (
        i
        for i, r in enumerate(disk)
        if r.kind == kind and (kind != "roster-link" or is_share_link(read(r).link))
    )
    place = next(places)
    forgetful = with_entry(disk, place, RecoveredRecord(read(disk[place]).at_ms - DAY_MS, confirmed=False))
    assert ("node2", f"{text} after it had lost records") in blamed(audit_of(grown, node2=forgetful))


def test_a_recovered_node_that_gets_its_own_acknowledgements_back_is_not_blamed(grown):
    disk, now_ms = grown.seats["node2"].disk, grown.now.wall_ms
    links = (LinkRecord(now_ms + DAY_MS, link) for link in grown.roster_store("coord").history.all_links())
    recovered = [
        *disk[: place_of(disk, "member-statement")],
        note(RecoveredRecord(now_ms, confirmed=False)),
        *map(note, links),
    ]
    report = audit_of(grown, node2=recovered)
    assert not [line for line in report.lines if "lost records" in line]


@pytest.fixture
def rivals():
    """A refresh whose link `node2` has held back in `late`, and then a finished change that `node2` takes part in."""
    world = started()
    liar = Liar(world, "node2")
    world.vote(world.propose_members("node0", world.node_edits("node0")), "node1")
    world.wait(15 * DAY_MS)
    [attempt] = world.roster_store("node0").dealings.attempts.values()
    chosen = [attempt.contribution(key) for key in attempt.chosen([])]
    transcript, own = liar.vault.certify(0, attempt.parent.public, attempt.proposal, chosen)
    certificates = [body.certificate for body in attempt.certificates().values()]
    world.late = wrapped(attempt.target, make_link(transcript, chosen, [*certificates, own]))
    world.late_id, world.liar, world.attempt = transcript.id, liar, attempt
    world.vote(world.propose_members("node0", world.node_edits("node0")), "node1")
    world.wait(15 * DAY_MS)
    world.restart("node2")
    world.settle(20_000)
    return world


def test_a_node_that_acknowledged_two_rivals_is_found(rivals):
    world = rivals
    assert world.is_final("node0", world.wallet)
    coord = world.seats["coord"].disk
    assert not blamed(audit_of(world, coord=[*coord, note(LinkRecord(0, world.late))]))
    signed = Forger(world, []).signatures.sign(ACKNOWLEDGEMENT, world.late_id, world.seats["node2"].identity)
    late = note(LinkRecord(0, replace(world.late, acknowledgements=(signed,))))
    assert blamed(audit_of(world, coord=[*coord, late])) == {
        ("node2", "acknowledged two rival share epochs of wallet vault")
    }


def test_a_node_that_certified_two_transcripts_is_found_in_the_logs_of_others(rivals):
    world, liar = rivals, rivals.liar
    other = liar.statement(liar.certified(world.attempt, (bytes(32),), bytes(32)))
    forged = replace(other, author=world.key("node1"))
    stored = (LinkRecord(0, world.late), StatementRecord(0, other), StatementRecord(0, forged))
    report = audit_of(world, coord=[*world.seats["coord"].disk, *map(note, stored)])
    assert blamed(report) == {("node2", "certified two transcripts under one number")}


def test_a_node_that_dealt_under_a_lower_number_is_found():
    world = started()
    world.stop("node1")
    early = world.node_edits("node2")
    world.wait(DAY_MS)
    edits = world.node_edits("node0", world.new_node("new", replaces="node1"), node1=Exit.LOST)
    late = world.propose_members("node0", edits)
    world.wait(15 * DAY_MS)
    world.vote(late, "node0", yes=False)
    world.vote(world.propose_members("node2", early), "node0")
    world.wait(15 * DAY_MS)
    assert not blamed(audit_of(world))
    [attempt] = world.roster_store("node0").dealings.attempts.values()
    step = (0, attempt.target.key_id, attempt.proposal.id, b"\xff" * 8)  # the recorded number is not believed
    disk = [*world.seats["node0"].disk, note(ShareDealt(*step)), note(ShareCertified(*step))]
    assert blamed(audit_of(world, node0=disk)) == {
        ("node0", "dealt its share under a number that is not above that of an earlier change"),
        ("node0", "certified new shares under a number that is not above that of an earlier change"),
    }


def test_a_node_that_lets_a_newcomer_escape_never_only_is_found(monkeypatch):
    policy = OPEN.replace("then: approve", "then: approve, quorum: {never_only: [role0, role1]}")
    monkeypatch.setattr("cluster.signer.judge.profiles.with_later_roles", lambda profile, _: profile)
    world = started(policy=policy)
    world.change_nodes(world.node_edits("node0", world.new_node("office")), policy, "node0", "node1")
    assert world.signers(world.wallet, "node0", "node1") == {"node2", "office"}
    assert not blamed(audit_of(world))
    assert world.signers(world.wallet, "node1", "node2") == {"node0", "office"}
    assert {party for party, text in blamed(audit_of(world)) if "do not meet its policy" in text} == {
        "node0",
        "office",
    }
