"""False lists of signers, dates, policies and approvals neither pass an audit nor frame an honest node."""

from __future__ import annotations

import itertools
import re
from contextlib import ExitStack
from unittest.mock import patch

import pytest
from msgspec.structs import replace
from worlds import audited_company
from worlds.audit_plants import CULPRIT, QUORUM, storing
from worlds.audited_company import BTC, SUPPLIER, AuditedCompany, audit_of_logs
from worlds.audited_worlds import log_of
from worlds.damage import altered
from worlds.members import DAY_MS
from worlds.spends import STRANGER, payment
from worlds.suppliers import COOLDOWN_MS, OTHER, PEOPLE

from cluster.features.audit import Report, Unreadable
from cluster.features.audit.report import CHECK_COPIES, UNVERIFIED_WALLET
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.codec import header_of, open_inner, seal_message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.journal import (
    ApproverReplyRecord,
    FinalRecord,
    JudgedRecord,
    PolicyRecord,
    SignedRecord,
    UsedRecord,
)
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.members import Suspended
from cluster.protocol.records.signer.clocks import HourRecord, RecoveredRecord
from cluster.protocol.records.table import note, read
from cluster.signer.judge import policy_judge
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.judge.profiles import Texts
from policy.comparing.diff import Direction, compare
from taproot import Coin, build_psbt

WALLET = "wallet vault"
ASK = "then: {ask: {people: {treasurer: 2}}}"


@pytest.fixture(scope="module")
def supplied(tmp_path_factory: pytest.TempPathFactory) -> AuditedCompany:
    """A company in which each node may sign 2.5 BTC a week for a supplier, 1 BTC at a time."""
    world = AuditedCompany(tmp_path_factory.mktemp("company"))
    world.add()
    world.reply(world.propose_amounts({"usual": "1btc"}), "ann", "cara")
    world.wait(COOLDOWN_MS)
    world.remember()
    return world


@pytest.fixture
def world(supplied: AuditedCompany) -> AuditedCompany:
    supplied.rewind()
    return supplied


def blamed(report: Report) -> set[tuple[str, str]]:
    return {(rule, finding.party) for rule, finding in report.findings}


def rules_of(world: AuditedCompany) -> str:
    return world.text(CULPRIT).split("\ntests:")[0]


# Lists of signers.


def pay_with_list(world: AuditedCompany, signers: tuple[int, ...], silent: tuple[str, ...]) -> None:
    """Pay while every machine stores this list of signers, and the `silent` nodes store no signature."""
    with ExitStack() as stack:
        for seat in (*world.node_names, "coord"):
            stack.enter_context(storing(world, FinalRecord, lambda it: replace(it, signers=signers), seat))
        for seat in silent:
            stack.enter_context(storing(world, SignedRecord, seat=seat))
        assert world.pay(*QUORUM)


@pytest.mark.parametrize(
    ("signers", "silent", "party"),
    [
        ((0, 1, 2, 3, 4), (), WALLET),
        ((0, 1), (), WALLET),
        ((0, 1, 3), (CULPRIT,), CULPRIT),
        ((0, 1), (CULPRIT,), CULPRIT),
        ((7, 8, 9), QUORUM, WALLET),
        ((0, 3, 4), QUORUM, WALLET),
    ],
)
def test_a_false_list_hides_no_signature_and_frames_nobody(
    signers: tuple[int, ...], silent: tuple[str, ...], party: str, world: AuditedCompany
) -> None:
    pay_with_list(world, signers, silent)
    assert blamed(world.audited()) == {("N2", party)}


def test_a_signer_does_not_hide_behind_a_missing_database(world: AuditedCompany) -> None:
    pay_with_list(world, (0, 1, 3), (CULPRIT,))
    assert blamed(world.audited("node3")) == {("N2", CULPRIT)}
    report = world.audited("node1", "node3")
    assert not report.violated and report.gaps_beyond(["node1", "node3"])


def test_a_node_that_only_approved_is_not_blamed_for_one_that_recorded_nothing(world: AuditedCompany) -> None:
    with (
        storing(world, SignedRecord),
        storing(world, JudgedRecord),
        storing(world, FinalRecord, lambda it: replace(it, signers=(0, 1, 3)), "coord"),
    ):
        assert world.pay()
    assert any(record.kind == "judged" for record in world.seats["node3"].disk)
    assert {party for _, party in blamed(world.audited())} == {CULPRIT}


def test_a_false_session_blames_no_cosigner(world: AuditedCompany) -> None:
    with storing(world, SignedRecord, lambda it: replace(it, session_id=bytes(32))):
        assert world.pay(*QUORUM)
    assert blamed(world.audited()) == {("N2", WALLET)}


def test_a_recovery_excuses_no_signature_before_a_recorded_one(world: AuditedCompany) -> None:
    with storing(world, SignedRecord), storing(world, FinalRecord):
        assert world.pay(*QUORUM)
    assert world.pay(*QUORUM)
    world.claim_recovery(CULPRIT)
    assert blamed(world.audited()) == {("N2", CULPRIT)}


# Files.


def test_nodes_that_can_sign_on_their_own_must_not_all_be_missing(world: AuditedCompany) -> None:
    assert world.pay(*QUORUM)
    assert not world.audited(*QUORUM[:2]).gaps_beyond(QUORUM[:2])
    for absent in (QUORUM, world.node_names):
        report = world.audited(*absent)
        assert report.gaps_beyond(absent) and not report.violated


def test_no_rule_holds_over_a_wallet_that_cannot_be_verified(world: AuditedCompany) -> None:
    assert world.pay(*QUORUM)
    report = world.audited("coord", "client")
    assert {result.outcome for result in report.results} == {"not proven"}
    assert report.gaps_beyond(report.missing) == {UNVERIFIED_WALLET}


def test_an_older_copy_is_reported_with_advice_to_check_it(world: AuditedCompany) -> None:
    height = len(world.seats[CULPRIT].disk)
    assert world.pay(*QUORUM) and CHECK_COPIES not in world.audited().lines
    world.seats[CULPRIT].disk = world.seats[CULPRIT].disk[:height]
    lines = world.audited().lines
    assert CHECK_COPIES in lines and not re.search(r"record \d+ record", "".join(lines))


def test_a_file_under_another_nodes_name_is_refused(world: AuditedCompany) -> None:
    assert world.pay(*QUORUM)
    false = log_of("false", world.key("node1"), [note(UsedRecord(1, 1, 1))])
    with pytest.raises(Unreadable, match="false: no signed message"):
        audit_of_logs([*world.logs(), false])


@pytest.mark.parametrize("restarts", [False, True])
def test_commands_on_a_stopped_node_do_not_make_a_request_overdue(
    restarts: bool, world: AuditedCompany
) -> None:
    assert not world.pay(by=())
    world.stop("node3")
    world.wait(9 * DAY_MS)
    for _ in range(2):
        world.seats["node3"].disk.append(note(UsedRecord(world.now.wall_ms, 5, 5), world.wallet.wallet_id))
        world.wait(300_000)
    if restarts:
        world.restart("node3")
        world.settle(11_000)
    assert world.audited().proven


# Dates.


def overspend(world: AuditedCompany, change) -> Report:
    """Have the culprit sign 3 BTC within minutes, and record what `change` makes of each signature and 8 more days."""
    honest, shifts = PolicyJudge.book, itertools.count(0, 8 * DAY_MS)
    with (
        patch.object(
            PolicyJudge, "book", lambda it, *args: it._me == world.key(CULPRIT) or honest(it, *args)
        ),
        storing(world, SignedRecord, lambda body: change(body, next(shifts))),
    ):
        for others in (("node0", "node1"), ("node3", "node4"), ("node0", "node1")):
            assert world.pay(CULPRIT, *others, to=SUPPLIER, sats=BTC, by=())
    return world.audited()


@pytest.mark.parametrize("first_ms", [0, -16 * DAY_MS], ids=["postdated", "backdated"])
def test_false_dates_refill_no_budget(first_ms: int, world: AuditedCompany) -> None:
    report = overspend(world, lambda body, by_ms: replace(body, budget_ms=body.budget_ms + first_ms + by_ms))
    assert blamed(report) == {("N4", CULPRIT)}


def test_a_false_lead_of_the_clock_refills_no_budget(world: AuditedCompany) -> None:
    def with_lead(body: SignedRecord, by_ms: int) -> SignedRecord:
        node = world.node(CULPRIT)
        record = note(HourRecord(body.at_ms, by_ms, by_ms, True))
        world.seats[CULPRIT].disk.append(record)
        node.head = node.head.after([record])
        return replace(body, budget_ms=body.budget_ms + by_ms)

    assert ("N4", CULPRIT) in blamed(overspend(world, with_lead))


def test_dates_that_only_others_contradict_are_not_proven(world: AuditedCompany) -> None:
    report = overspend(
        world, lambda body, by_ms: replace(body, at_ms=body.at_ms + by_ms, budget_ms=body.budget_ms + by_ms)
    )
    assert not report.violated
    assert [gap.partition(":")[0] for gap in report.results[3].gaps] == [CULPRIT]


def test_a_backdated_recovery_ends_no_newcomers_wait(tmp_path) -> None:
    world = AuditedCompany(tmp_path)
    world.add()
    world.wait(COOLDOWN_MS)
    world.replace_members()
    world.write("new4", note(RecoveredRecord(0, confirmed=True)))
    world.restart("new4")
    world.settle(11_000)
    assert world.pay("node0", "node1", "new4", to=SUPPLIER, by=())
    assert blamed(world.audited()) == {("N4", "node4")}  # its successor has its name


# Policies.


def loosen(world: AuditedCompany, text: str) -> None:
    """Change the culprit's policy with the consents of two treasurers."""
    world.propose_policy(CULPRIT, text)
    world.settle()
    [pending] = world.node(CULPRIT).policies.own.pending.values()
    for name in ("ann", "cara"):
        world.answer_change(name, pending.terms.id, True)
    world.wait(COOLDOWN_MS + 600_000)
    assert world.text(CULPRIT) == text


def test_a_looser_policy_needs_its_consents(world: AuditedCompany) -> None:
    world.adopt(CULPRIT, rules_of(world).replace(ASK, "then: approve"))
    assert blamed(world.audited()) == {("N6", CULPRIT)}


def test_consents_count_for_one_change_and_only_if_they_are_signed(world: AuditedCompany) -> None:
    strict = rules_of(world)
    loose = strict.replace(ASK, "then: approve")
    loosen(world, loose)
    world.adopt(CULPRIT, strict)
    assert world.audited().proven
    disk = list(world.seats[CULPRIT].disk)
    world.adopt(CULPRIT, loose)
    assert blamed(world.audited()) == {("N6", CULPRIT)}
    signed = world.node(CULPRIT).board.of_kind(StatementKind.CONSENT)[-1].signed
    [at] = (i for i, record in enumerate(disk) if getattr(read(record), "signed", None) == signed)
    disk[at] = note(replace(read(disk[at]), signed=replace(signed, signature=bytes(64))))
    world.seats[CULPRIT].disk = disk
    assert any("loosened" in finding.text for _, finding in world.audited().findings)


def test_consents_cover_a_change_that_keeps_a_later_tightening_and_no_other(world: AuditedCompany) -> None:
    loose = rules_of(world).replace(ASK, "then: approve")
    world.propose_policy(CULPRIT, loose)
    world.settle()
    [pending] = world.node(CULPRIT).policies.own.pending.values()
    for name in ("ann", "cara"):
        world.answer_change(name, pending.terms.id, True)
    world.settle()
    world.propose_policy(CULPRIT, rules_of(world).replace("max_rate: 2_000sat", "max_rate: 1_000sat"))
    tightened = list(world.seats[CULPRIT].disk)
    world.wait(COOLDOWN_MS + 600_000)
    assert world.text(CULPRIT) == loose.replace("max_rate: 2_000sat", "max_rate: 1_000sat") != loose
    assert world.audited().proven
    world.stop(CULPRIT)
    world.seats[CULPRIT].disk = tightened
    world.restart(CULPRIT)
    world.adopt(CULPRIT, loose)
    assert any("loosened" in finding.text for _, finding in world.audited().findings)


def test_a_tightening_of_release_14_that_eases_proofs_needs_no_consents(world: AuditedCompany) -> None:
    plain = rules_of(world)
    joint = "  - {name: joint, when: {pays_only: anyone}, then: refuse, quorum: {roles: [a, b]}}\n"
    strict = plain.replace("    notify: true\n", f"    notify: true\n{joint}")
    assert compare(profile_of_texts(strict, ""), profile_of_texts(plain, "")).direction is Direction.LOOSER
    world.adopt(CULPRIT, strict)
    world.adopt(CULPRIT, plain)
    assert world.audited().proven
    key = "\nproofs: {owner: true, people: {treasurer: 2}}\n"  # which that release cannot read
    world.adopt(CULPRIT, strict + key)
    assert world.audited().proven
    world.adopt(CULPRIT, plain + key)
    assert blamed(world.audited()) == {("N6", CULPRIT)}


def test_an_agreed_payee_covers_no_other_change(world: AuditedCompany) -> None:
    def looser(record: PolicyRecord) -> PolicyRecord:
        texts = Texts(record.text.split("\ntests:")[0].replace(ASK, "then: approve"))
        profiles = world.node(CULPRIT).policies.profiles
        return profiles.entry_of(texts, NO_WALLET, at_ms=record.at_ms, policy_ms=record.policy_ms)

    with storing(world, PolicyRecord, looser):
        world.reply(world.propose_payee("ann", OTHER, "other"), "cara")
        world.wait(COOLDOWN_MS + 600_000)
    assert blamed(world.audited()) == {("N6", CULPRIT)}


# Approvals and tiers.


def pay_unjudged(world: AuditedCompany, fee_sats: int = 500, **terms) -> None:
    """Pay while the culprit judges by node0's policy, and records its own policy's digest."""

    def build(public, coins, payments, **_):
        coin = Coin(coins[0].outpoint, payments[0].amount_sats + fee_sats, coins[0].path)
        return build_psbt(public, coins=[coin], payments=payments, fee_sats=fee_sats)

    honest, lax = policy_judge.judge_open, world.node("node0").policies.profiles.profile_for(NO_WALLET)
    with (
        patch.object(audited_company, "build_psbt", build),
        patch.object(
            policy_judge,
            "judge_open",
            lambda rules, *more: replace(honest(lax, *more), policy_digest=rules.digest),
        ),
    ):
        assert world.pay(*QUORUM, **terms)


def test_a_fee_above_the_tier_needs_the_treasurers(world: AuditedCompany) -> None:
    with (
        storing(world, ApproverReplyRecord),
        storing(world, SignedRecord, lambda it: replace(it, asked=False)),
    ):
        pay_unjudged(world, 100_000, to=SUPPLIER)
    assert blamed(world.audited()) == {("N6", CULPRIT)}


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("tiers:\n", "tiers:\n  - {name: first, when: {sent_above: 1000sat}, then: refuse}\n"),
        ("    then: approve\n", "    unless: {inputs_up_to: 1}\n    then: approve\n"),
        ("tiers:\n", "deny:\n  - {name: large, when: {total_above: 1000sat}}\ntiers:\n"),
        ("amount: {sent: unlimited}", "amount: {sent: 1000sat}"),
    ],
    ids=["an earlier tier", "unless", "deny", "limits"],
)
def test_a_rule_that_the_request_decides_is_checked(old: str, new: str, world: AuditedCompany) -> None:
    world.adopt(CULPRIT, rules_of(world).replace(old, new))
    assert world.audited().proven
    pay_unjudged(world, to=SUPPLIER, by=())
    assert blamed(world.audited()) == {("N6", CULPRIT)}


def lacks_approvals(report: Report) -> bool:
    return any(it.party == CULPRIT and "without the approvals" in it.text for _, it in report.findings)


def test_a_suspended_treasurers_approval_does_not_count(world: AuditedCompany) -> None:
    assert world.pay(*QUORUM)
    disk = world.seats[CULPRIT].disk
    at = max(i for i, record in enumerate(disk) if record.kind == "signed")
    disk.insert(at, note(Suspended(world.now.wall_ms, world.key("ann"))))
    assert lacks_approvals(world.audited())


def test_a_replaced_treasurers_approval_does_not_count(tmp_path) -> None:
    world = AuditedCompany(tmp_path)
    dora = world.newcomer("dora", "person", replaces="ben", roles=PEOPLE["ben"])
    world.vote(world.propose_members("node0", world.edits(dora)), "node1", "node2", "node3", "ann", "cara")
    world.wait(3 * DAY_MS)
    world.admit("dora", dora)
    for name in ("client", "ann", "dora"):
        world.look_up(name)
    assert world.pay(*QUORUM, by=("ann", "dora")) and world.audited().proven
    disk = world.seats[CULPRIT].disk
    for at, body in enumerate(map(read, disk)):
        if isinstance(body, ApproverReplyRecord) and header_of(body.word.letter).sender == world.key("ann"):
            reply = open_inner(body.word, Kind.PERSON_SAYS)
            header = replace(reply.header, sender=world.key("ben"))
            word = seal_message(header, reply.body, world.seats["ben"].identity)
            disk[at] = note(replace(body, word=word), disk[at].wallet_id)
    assert lacks_approvals(world.audited())


def test_a_forged_rejection_is_found(tmp_path) -> None:
    world = AuditedCompany(tmp_path)
    wallet = world.client.book.by_id[world.wallet.wallet_id]
    view = world.request(wallet, payment(wallet, script=STRANGER))
    world.settle(300)
    world.says("ann", view.subject.request_id, False)
    world.settle(3_000)
    assert world.audited().proven
    disk = world.seats[CULPRIT].disk
    [at] = (at for at, record in enumerate(disk) if record.kind == "rejection")
    body = read(disk[at])
    disk[at] = note(replace(body, signed=replace(body.signed, signature=altered(body.signed.signature, 0))))
    assert ("N6", CULPRIT) in blamed(world.audited())
