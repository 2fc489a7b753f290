"""A stolen device and a hostile coordinator cannot add a payee, swap one, or bring a removed one back."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from worlds.audited_worlds import audit_of, blamed
from worlds.suppliers import ACME, COMPANY, COOLDOWN_MS, DAY_MS, OTHER, SupplierWorld, with_rule

from cluster.io.settings.payees import with_payee
from cluster.protocol.board.statements import parse
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import MAX_WORDS, Demand, PayeeName, PayeeReport, ProposedPayee
from cluster.protocol.records.board import STATEMENT
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.members import NodeJoined
from cluster.protocol.records.signer.clocks import BootRecord, RecoveredRecord
from cluster.protocol.records.signer.payees import LIFE_MS
from cluster.protocol.records.table import read
from cluster.protocol.requests.changes.payee_proposals import check_proposal
from cluster.signer.judge.profiles import Texts, texts_of
from cluster.signer.node.policies.payees.payee_texts import with_proposed


def known(world: SupplierWorld) -> int:
    return sum(len(world.node(name).policies.payee_gate.opened().dossiers) for name in world.node_names)


def assert_ignored(world: SupplierWorld, statements) -> None:
    world.push(statements)
    assert known(world) == 0


@pytest.mark.parametrize("stolen", ["ann", "ben", "node0"])
def test_one_stolen_device_adds_no_payee_however_often_it_consents(stolen: str) -> None:
    world = SupplierWorld()
    payee_id, dossier = world.made_up(stolen, stolen, stolen, "ivy", "client", "coord")
    claim = world.signed(stolen, StatementKind.REPORT, payee_id, PayeeReport("in-force"))
    name = world.signed(stolen, StatementKind.PAYEE_NAME, payee_id, PayeeName((ACME,), "acme", True))
    world.push(dossier, [claim, name])
    world.wait(COOLDOWN_MS)
    assert (world.listing(), world.ends(payee_id)) == (set(), {("pending", "none")})
    assert world.names() == {}


@pytest.mark.parametrize(
    ("rule", "stolen"),
    [
        ("people: {treasurer: 1}, cooldown: 48h", "ann"),
        ("people: {treasurer: 1, board: 1}, cooldown: 48h", "ben"),
        ("nodes: [role0], cooldown: 48h", "node0"),
        ("cooldown: 48h", "ivy"),
    ],
)
def test_where_one_party_meets_the_rule_each_owner_must_consent(rule: str, stolen: str) -> None:
    world = SupplierWorld(with_rule(rule))
    payee_id = world.propose_payee(stolen)
    world.wait(COOLDOWN_MS)
    assert world.listing() <= {stolen}
    assert world.asked("node1") == [payee_id]
    world.reply(payee_id, "node1")
    assert world.listing() - {stolen} == set()
    world.wait(COOLDOWN_MS)
    assert (world.listing() - {stolen}, world.asked("node1")) == ({"node1"}, [])


def test_a_stolen_device_cannot_name_a_payee_that_is_listed_already() -> None:
    world = SupplierWorld(COMPANY.replace("    - own\n", f"    - {OTHER}\n"))
    payee_id = world.propose_payee("ann", OTHER, "acme")
    world.wait(COOLDOWN_MS)
    assert world.names() == {}
    text = world.text()
    world.reply(payee_id, "ben")
    assert world.names() == {OTHER: "acme"}
    assert world.text() == text


@pytest.mark.parametrize("swap", [{"addresses": (OTHER,)}, {"name": "bank"}])
def test_a_consent_does_not_move_to_another_address_or_name(swap: dict[str, object]) -> None:
    world = SupplierWorld()
    _, honest = world.made_up("ann", "ben", salt=bytes(16))
    swapped_id, swapped = world.made_up("ann", salt=bytes(16), **swap)
    world.push(swapped, honest[1:])
    world.wait(COOLDOWN_MS)
    assert world.dossier(swapped_id).said(yes=True) == [world.key("ann")]
    assert world.listing() == world.listing(OTHER) == set()


def test_a_second_payee_cannot_take_a_name_that_is_in_force() -> None:
    world = SupplierWorld()
    world.add()
    payee_id, dossier = world.made_up("ann", "ben", addresses=(OTHER,), name="Acme")
    world.push(dossier)
    assert world.ends(payee_id) == {("not-taken", "name-taken")}


@pytest.mark.parametrize(
    "fields",
    [
        *(
            {"name": name}
            for name in (f"x\n    - {OTHER}", "x\u2028y", "a\u202ecme", "a\x1b[2J", "x\x85y", " acme")
        ),
        *(
            {"name": name}
            for name in (OTHER, "bitcoin:x", "lnbc1abc", "lightning:x", "a@b.com", "5 btc", "btc", "7")
        ),
        {"addresses": ("anyone",)},
        {"addresses": (f"{ACME}\n    - {OTHER}",)},
        {"addresses": (ACME.upper(),)},
        {"addresses": ("bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4",)},
        {"addresses": ('wpkh(x)", last: 1}',)},
    ],
)
def test_an_unsafe_name_or_address_is_ignored(shared: SupplierWorld, fields: dict[str, object]) -> None:
    assert_ignored(shared, shared.made_up("ann", "ben", **fields)[1])


@pytest.fixture(scope="module")
def shared() -> SupplierWorld:
    return SupplierWorld()


@pytest.mark.parametrize(
    ("made_ms", "end"),
    [
        (DAY_MS, ("not-taken", "wrong-date")),
        (2**52, ("not-taken", "wrong-date")),
        (-LIFE_MS, ("expired", "none")),
    ],
)
def test_a_proposal_from_the_future_or_an_expired_one_adds_nothing(made_ms: int, end) -> None:
    world = SupplierWorld()
    payee_id, statements = world.made_up("ann", "ben", signed_ms=world.now.wall_ms + made_ms)
    world.push(statements)
    assert world.seen_by("cara", payee_id).state == end[0]
    world.wait(2 * COOLDOWN_MS)
    assert (world.ends(payee_id), world.listing()) == ({end}, set())


@pytest.mark.parametrize("author", ["client", "coord"])
def test_only_owners_and_approvers_propose(shared: SupplierWorld, author: str) -> None:
    assert_ignored(shared, shared.made_up(author, "ann", "ben")[1])


@given(text=st.text(max_size=60) | st.from_regex(r"(wpkh|tr|sh|raw|addr)\([0-9a-f(),/*]{0,40}\)#\w{8}"))
def test_any_address_or_name_is_refused_or_changes_only_the_list(shared: SupplierWorld, text: str) -> None:
    profiles = shared.node("node0").policies.profiles
    for fields in ({"addresses": (text,)}, {"name": text[:60]}):
        payee = ProposedPayee(**{"addresses": (ACME,), "name": "acme", **fields})
        try:
            check_proposal(StatementKind.PAYEE_PROPOSAL, payee, shared.roster.network)
        except ValueError:
            continue
        grown = with_proposed(payee, texts_of(profiles.kept[NO_WALLET]), profiles, with_payee)
        assert (
            profiles.read(grown).digest == profiles.read(Texts(with_payee(COMPANY, "suppliers", ACME))).digest
        )


def test_the_largest_reports_of_a_lying_node_reach_a_screen_as_names_and_dates_only() -> None:
    world = SupplierWorld()
    payee_id, dossier = world.made_up("ann")
    words = ("x" * 64,) * MAX_WORDS
    demands = tuple(Demand(word, False, 2**31 - 1) for word in words)
    lie = PayeeReport("pending", "call-this-number", bytes(32), 2**43, True, demands, words, words)
    world.push(dossier)
    world.stop("node2")
    world.push([world.signed("node2", StatementKind.REPORT, payee_id, lie)], to=("node0",))
    shown = world.seen_by("ben", payee_id)
    assert shown.nodes[2].why == lie.why
    world.restart("node2")
    assert shown.is_asked
    assert "call-this" not in " ".join(shown.lines)
    world.reply(payee_id, "ben")
    world.wait(COOLDOWN_MS)
    assert world.listing() == world.everyone


@pytest.mark.parametrize("later_ms", [0, 100 * DAY_MS])
def test_a_replay_does_not_bring_a_removed_payee_back(later_ms: int) -> None:
    world = SupplierWorld()
    replayed = world.replay_of(world.add())
    for name in world.node_names:
        world.propose_policy(name, COMPANY)
    world.wait(later_ms)
    for name in world.node_names:
        world.snapshot(name)
        world.restart(name)
    world.settle(11_000)
    world.push(replayed)
    world.wait(COOLDOWN_MS)
    assert not world.listing()


@pytest.mark.parametrize(
    "record", [lambda ms: RecoveredRecord(ms, confirmed=False), NodeJoined], ids=["restored", "new"]
)
def test_a_proposal_from_before_a_recovery_or_a_joining_is_refused(record) -> None:
    world = SupplierWorld()
    payee_id, dossier = world.made_up("ann", "ben")
    world.settle()
    act = lambda turn: turn.store(record(world.now.wall_ms))  # noqa: E731
    world.perform("node0", world.node("node0").visited(act, world.now, world.entropy()))
    world.push(dossier)
    assert world.ends(payee_id, "node0") == {("not-taken", "before-recovery")}


def test_a_recovery_under_a_slow_clock_counts_from_the_next_start() -> None:
    world = SupplierWorld()
    payee_id, dossier = world.made_up("ann", "ben")
    world.settle()
    gate = world.node("node0").policies.payee_gate
    gate.apply(RecoveredRecord(world.now.wall_ms - COOLDOWN_MS, confirmed=False), NO_WALLET)
    gate.apply(BootRecord(world.now.wall_ms, bytes(16)), NO_WALLET)
    world.push(dossier)
    assert world.ends(payee_id, "node0") == {("not-taken", "before-recovery")}


def test_a_node_that_was_off_asks_its_owner_about_a_payee_that_others_have_removed() -> None:
    world = SupplierWorld()
    world.stop("node2")
    payee_id = world.add()
    world.propose_policy("node0", COMPANY)
    world.restart("node2")
    world.settle(11_000)
    world.wait(COOLDOWN_MS)
    assert (world.listing(), world.asked("node2")) == ({"node1"}, [payee_id])


def test_a_cancellation_outlasts_a_consent_that_arrives_after_it() -> None:
    world = SupplierWorld()
    payee_id, dossier = world.made_up("ann", "ben", "cara")
    world.push([world.signed("cara", StatementKind.CANCELLATION, payee_id)])
    world.push(dossier)
    world.wait(COOLDOWN_MS)
    assert (world.listing(), world.ends(payee_id)) == (set(), {("cancelled", "none")})


def test_a_suspended_party_neither_proposes_nor_consents_nor_cancels() -> None:
    world = SupplierWorld()
    by_ben, consented = world.propose_payee("ben", OTHER, "other"), world.propose_payee("ann")
    world.reply(consented, "ben")
    world.suspend("ben", *world.node_names)
    world.wait(COOLDOWN_MS)
    assert (world.ends(by_ben), world.listing()) == ({("not-taken", "proposer")}, set())
    world.reply(consented, "ben", yes=False)
    world.reply(consented, "cara")
    assert world.listing() == world.everyone


def test_the_consent_of_a_person_who_has_been_removed_is_void() -> None:
    world = SupplierWorld()
    removal = world.propose_members("ann", world.edits(removed=["ben"]))
    world.vote(removal, "cara", *world.node_names)
    world.wait(DAY_MS)
    payee_id, dossier = world.made_up("ann", "ben")
    world.push(dossier)
    world.wait(DAY_MS + 600_000)
    assert world.epochs() == {2}
    world.wait(DAY_MS)
    assert not world.listing()
    world.reply(payee_id, "cara")
    assert world.listing() == world.everyone


def test_the_audit_finds_a_payee_that_was_added_without_its_consents() -> None:
    world = SupplierWorld()
    world.add()
    disk = world.seats["node0"].disk
    statements = (record for record in disk if record.kind == STATEMENT)
    [consent] = [it for it in statements if parse(read(it).signed)[0].kind is StatementKind.CONSENT]
    findings = blamed(audit_of(world, node0=[record for record in disk if record is not consent]))
    assert ("node0", "added a payee to its policy with too few consents") in findings


@pytest.mark.parametrize("is_obeyed", [True, False])
def test_a_cancellation_outlasts_its_author_only_if_two_nodes_have_obeyed_it(is_obeyed) -> None:
    world = SupplierWorld()
    world.stop("node2")
    payee = world.propose_payee()
    world.reply(payee, "ben")
    cancellation = [world.signed("cara", StatementKind.CANCELLATION, payee)]
    if is_obeyed:
        world.push(cancellation, to=("node0",))
    world.vote(world.propose_members("ann", world.edits(removed=["cara"])), "ben", "node0", "node1")
    world.wait(20 * DAY_MS)
    world.push(cancellation, to=("node0",))
    world.carry("node0", "node2")
    world.settle(30_000)
    world.wait(COOLDOWN_MS)
    assert (world.epochs(), world.listing()) == ({2}, set() if is_obeyed else world.everyone)
