# tier: quick
"""The judge of a real node: restoring state, keeping time and budgets, and failing closed."""

from __future__ import annotations

from pathlib import Path

import pytest
from worlds.policed import PolicedWorld, kept_policy
from worlds.spends import payment
from worlds.values import replace

from assent._device.directory.datadir import make_part
from cluster.errors import StateError
from cluster.io.settings.files import profile_of_text, profile_of_texts
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.main.serving_node import serve_node
from cluster.process.party import Party
from cluster.process.settings.config import Config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import NO_ID, Decision, Request, SignedMessage
from cluster.protocol.records.journal import PolicyRecord, SignedRecord
from cluster.protocol.records.listed import MemoryLog
from cluster.protocol.records.log import NO_WALLET, Record
from cluster.protocol.records.signer.clocks import BootRecord, ClockRecord, HourRecord, RecoveredRecord
from cluster.protocol.records.signer.freezes import FreezeReceived
from cluster.protocol.records.table import read
from cluster.protocol.requests.subject import Subject, describe
from cluster.signer.judge.frozen import Hold
from cluster.signer.judge.judgement import NO_REPLIES, Judgement, OwnerReply, Replies
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.judge.profiles import Texts
from cluster.signer.judge.timekeeper import CLOCK_EVERY_MS
from policy.budget.clock import ClockReading
from policy.verdict import Outcome

START = Now(1_800_000_000_000, 5_000)
HOUR_MS, DAY_MS = 3_600_000, 86_400_000
POLICY = """\
schema: 1
name: judged
network: regtest
limits:
  amount: {sent: unlimited}
  velocity:
    - {window: 24h, sum: 100_000sat}
tiers:
  - name: all
    when: {pays_only: anyone}
    then: approve
"""
"""In a 2-of-3 a node's part of the budget is 50,000 sat; each spend of these tests takes 40,500."""
UNLIMITED = POLICY.replace("\n    - {window: 24h, sum: 100_000sat}", " unlimited")
SCRIPT = b"\x00\x14" + b"\x07" * 20


@pytest.fixture(scope="module")
def world() -> PolicedWorld:
    made = PolicedWorld("")
    made.make_wallet()
    made.make_wallet(1, "second")
    return made


def subject(world: PolicedWorld, label: str, wallet: int = 0) -> Subject:
    """A payment of 40,000 sat and a fee of 500."""
    found = sorted(world.node("node0").keygen.wallets.values(), key=lambda one: one.charter.index)[wallet]
    body = Request(payment(found, script=SCRIPT, label=label), "", bytes(32))
    return describe(found.with_acks(), body, world.seats["client"].identity.public)


def judge_of(
    world: PolicedWorld, *entries: PolicyRecord | RecoveredRecord | ClockRecord | BootRecord
) -> PolicyJudge:
    judge = PolicyJudge(world.roster, world.seats["node0"].identity.public, profile_of_texts, MemoryLog())
    judge.removed_payees = lambda *_: frozenset()
    for entry in entries:
        judge.apply(entry, NO_WALLET)
    return judge


def in_force(text: str = POLICY) -> PolicyRecord:
    return kept_policy(text, START.wall_ms, digest=profile_of_text(text).digest)


def adopt(judge: PolicyJudge, text: str, wallet_id: bytes = NO_WALLET) -> PolicyRecord:
    at_ms = START.wall_ms
    return judge.profiles.adopt(Texts(text), wallet_id, at_ms=at_ms, policy_ms=judge.budget_time(START))


def signed(judge: PolicyJudge, about: Subject, now: Now) -> SignedRecord:
    """Book the payment as signed, and apply the resulting records."""
    kept = SignedRecord(
        now.wall_ms,
        about.request_id,
        about.spend_id,
        bytes(32),
        bytes(32),
        (),
        (),
        judge.budget_time(now),
        bytes(32),
        about.leaving_sats,
        tuple((coin.outpoint.txid, coin.outpoint.vout) for coin in about.spend.inputs),
        about.spend.fee_sats,
        tuple((out.script_pubkey, out.amount_sats) for out in about.spend.outputs_to_others),
        "client",
        None,
        b"",
        b"",
        *about.next_indexes,
    )
    judge.book(kept, about.wallet.wallet_id)
    return kept


def later(ms: int, now: Now = START) -> Now:
    return Now(now.wall_ms + ms, now.monotonic_ms + ms)


def says(judge: PolicyJudge, about: Subject, now: Now = START) -> tuple[Decision, tuple[str, ...]]:
    said = judge.judge(about, NO_REPLIES, now)
    return said.decision, said.codes


YES, NO = OwnerReply(True, START.wall_ms), OwnerReply(False, START.wall_ms)
APPROVED = (Decision.APPROVE, ("policy-tier",))
OVER = (Decision.REFUSE, ("policy-velocity-sum",))


# Which policy applies.


def test_without_a_policy_everything_is_refused(world: PolicedWorld) -> None:
    judge = judge_of(world)
    said = judge.judge(subject(world, "a"), Replies(YES), START)
    assert (said.decision, said.codes) == (Decision.REFUSE, ("policy-none",))
    assert "assent policy set" in said.reasons[0]
    assert said.policy_digest == judge.digest_for(bytes(32)) == NO_ID


def test_outcomes_and_decisions_are_the_same_words() -> None:
    assert {one.name: int(one) for one in Outcome} == {one.name: int(one) for one in Decision}


def test_a_policy_takes_force_with_its_record_and_the_last_one_counts(world: PolicedWorld) -> None:
    judge = judge_of(world)
    kept = adopt(judge, POLICY)
    assert kept == in_force()
    assert says(judge, subject(world, "a")) == APPROVED
    strict = POLICY.replace("unlimited}", "1_000sat}")
    again = judge_of(world, kept, in_force(strict))
    assert says(again, subject(world, "a")) == (Decision.REFUSE, ("policy-amount-sent",))
    assert again.digest_for(bytes(32)) == profile_of_text(strict).digest


def test_a_judge_that_no_node_has_told_of_removals_approves_no_payee(world: PolicedWorld) -> None:
    judge = PolicyJudge(world.roster, world.seats["node0"].identity.public, profile_of_texts, MemoryLog())
    judge.apply(in_force(), NO_WALLET)
    assert says(judge, subject(world, "a"))[0] is Decision.ASK


def test_a_text_that_does_not_load_changes_nothing(world: PolicedWorld) -> None:
    judge = judge_of(world, in_force())
    for bad in ("", "schema: 1", POLICY + "surprise: 1\n", POLICY.replace("24h", "24"), "\x1b[2J", "a: &b 1"):
        with pytest.raises(ValueError, match=r"^profile") as wrong:
            adopt(judge, bad)
        assert str(wrong.value).isprintable()
        assert says(judge, subject(world, "a")) == APPROVED


def test_a_wallets_own_policy_comes_before_the_one_for_all(world: PolicedWorld) -> None:
    one, two = subject(world, "a"), subject(world, "a", wallet=1)
    refusing = POLICY.replace("then: approve", "then: refuse")
    judge = judge_of(world, in_force())
    adopt(judge, refusing, two.wallet.wallet_id)
    assert says(judge, one) == APPROVED
    assert says(judge, two) == (Decision.REFUSE, ("policy-tier",))
    adopt(judge, UNLIMITED)
    assert says(judge, two)[0] is Decision.REFUSE, "the one for all does not replace it"
    alone = judge_of(world)
    alone.apply(in_force(), two.wallet.wallet_id)
    assert says(alone, two) == APPROVED
    assert says(alone, one)[1] == ("policy-none",)


def test_the_owners_word_is_one_reason_among_all(world: PolicedWorld) -> None:
    about = subject(world, "a")
    judge = judge_of(world, in_force(POLICY.replace("unlimited}", "1_000sat}")))
    no: Judgement = judge.judge(about, Replies(NO), START)
    assert set(no.codes) == {"policy-amount-sent", "policy-owner-no"}
    assert len(no.reasons) >= 2
    yes = judge.judge(about, Replies(YES), START)
    assert yes.codes == ("policy-amount-sent",), (
        "a yes answers destination and amount of a tier, nothing else"
    )


def test_a_wallet_that_is_not_finished_is_refused(world: PolicedWorld) -> None:
    about = subject(world, "a")
    unfinished = replace(about, wallet=replace(about.wallet, acked=frozenset()))
    assert says(judge_of(world, in_force()), unfinished) == (Decision.REFUSE, ("policy-wallet-known",))


# Budgets.


def test_each_wallet_has_its_own_book(world: PolicedWorld) -> None:
    judge = judge_of(world, in_force())
    signed(judge, subject(world, "a"), START)
    assert says(judge, subject(world, "b")) == OVER
    assert says(judge, subject(world, "b", wallet=1)) == APPROVED
    assert says(judge, subject(world, "a")) == APPROVED, "it is booked already, and counts once"


def test_a_restart_neither_refills_a_budget_nor_counts_twice(world: PolicedWorld) -> None:
    judge = judge_of(world, in_force())
    kept = signed(judge, subject(world, "a"), later(HOUR_MS))
    again = judge_of(world, in_force())
    for _ in range(2):
        again.book(kept, subject(world, "a").wallet.wallet_id)
        again.apply(kept, subject(world, "a").wallet.wallet_id)
    assert says(again, subject(world, "b"), Now(START.wall_ms + 9 * DAY_MS, 1)) == OVER
    usage = again.book_of(subject(world, "a").wallet.wallet_id).usage(kept.budget_ms - DAY_MS + 1)
    assert (usage.sum_sats, usage.count) == (40_500, 1)


# Time.


def test_time_passes_and_a_jump_does_not(world: PolicedWorld) -> None:
    judge = judge_of(world, in_force())
    signed(judge, subject(world, "a"), START)
    assert says(judge, subject(world, "b"), later(DAY_MS - 1)) == OVER
    assert says(judge, subject(world, "b"), later(DAY_MS)) == APPROVED
    other = judge_of(world, in_force())
    signed(other, subject(world, "a"), START)
    for wall_ms in (3 * DAY_MS, -3 * DAY_MS, 300 * DAY_MS):
        assert says(other, subject(world, "b"), Now(START.wall_ms + wall_ms, START.monotonic_ms + 9)) == OVER
    assert other.clock_in_doubt


@pytest.mark.parametrize("newest", ["boot", "clock", "signed", "recovered", "recovered-unconfirmed"])
def test_after_a_restart_time_goes_on_from_the_newest_record(world: PolicedWorld, newest: str) -> None:
    """The wall clock is never used, because an attacker who restarted the node may have set it."""
    at = START.wall_ms + HOUR_MS
    judge = judge_of(world, BootRecord(START.wall_ms, bytes(16)))
    match newest:
        case "clock":
            judge.apply(ClockRecord(7, at), NO_WALLET)
        case "recovered":
            judge.apply(RecoveredRecord(at, confirmed=True), NO_WALLET)
        case "recovered-unconfirmed":
            judge.apply(RecoveredRecord(at, confirmed=False), NO_WALLET)
            at = START.wall_ms
        case "signed":
            about = subject(world, "a")
            judge.apply(replace_budget(signed(judge_of(world), about, START), at), about.wallet.wallet_id)
        case _:
            at = START.wall_ms
    judge.apply(BootRecord(START.wall_ms + 400 * DAY_MS, bytes(16)), NO_WALLET)
    judge.see_clock(Now(START.wall_ms + 400 * DAY_MS, 77))
    assert judge.clock_in_doubt
    assert judge.budget_time(Now(START.wall_ms + 400 * DAY_MS, 77 + 5_000)) == at + 5_000


def replace_budget(kept: SignedRecord, budget_ms: int) -> SignedRecord:
    """Return a copy of the budget entry with another time."""
    fields = {name: getattr(kept, name) for name in kept.__struct_fields__}
    return SignedRecord(**{**fields, "budget_ms": budget_ms})


def test_many_restarts_gain_no_time(world: PolicedWorld) -> None:
    last_ms = START.wall_ms
    for boot in range(50):
        judge = judge_of(world, BootRecord(START.wall_ms, bytes(16)), ClockRecord(0, last_ms))
        judge.see_clock(Now(START.wall_ms + boot * DAY_MS, 1_000))
        last_ms = judge.budget_time(Now(START.wall_ms + boot * DAY_MS, 1_100))
    assert START.wall_ms < last_ms <= START.wall_ms + 50 * 100


def test_the_owners_confirmation_is_written_down_at_once(world: PolicedWorld) -> None:
    judge = judge_of(world, ClockRecord(0, START.wall_ms))
    now = later(30 * DAY_MS)
    judge.see_clock(now)
    assert judge.clock_in_doubt
    judge.confirm_clock(now)
    assert not judge.clock_in_doubt
    assert judge.clock_entry(now) == HourRecord(now.wall_ms, 0, 0, by_peers=False)
    judge.apply(HourRecord(now.wall_ms, 0, 0, by_peers=False), NO_WALLET)
    assert judge.clock_entry(now) == ClockRecord(now.wall_ms, now.wall_ms)
    assert judge.clock_entry(later(CLOCK_EVERY_MS - 1, now)) is None
    assert judge.clock_entry(later(CLOCK_EVERY_MS, now)) is not None


@pytest.mark.parametrize("by_peers", [True, False])
def test_what_an_earlier_program_remembered_by_a_wrong_first_hour_comes_back(
    world: PolicedWorld, by_peers: bool
) -> None:
    """Trusting that first time would stop the policy clock once the wall clock was corrected."""
    wrong_ms = START.wall_ms + 365 * DAY_MS
    about = subject(world, "a")
    booked = replace_budget(signed(judge_of(world), about, START), wrong_ms)
    judge = judge_of(world, BootRecord(wrong_ms, bytes(16)), in_force(), ClockRecord(START.wall_ms, wrong_ms))
    judge.book(booked, about.wallet.wallet_id)
    judge.apply(booked, about.wallet.wallet_id)
    judge.see_clock(START)
    judge.confirm_clock(START, by_peers=by_peers)
    assert judge.reading(START) == ClockReading(START.wall_ms, in_doubt=False)
    assert says(judge, subject(world, "b"), later(DAY_MS - 1)) == OVER
    assert says(judge, subject(world, "b"), later(DAY_MS)) == APPROVED


def test_a_freeze_that_release_1_moved_is_read_as_it_was(world: PolicedWorld) -> None:
    judge, word, who = judge_of(world), SignedMessage(b"", bytes(64)), bytes(32)
    judge.apply(FreezeReceived(0, word, who, who, 1_000, 2_000, sure=False), NO_WALLET)
    judge.apply(read(Record("freeze-delayed", NO_WALLET, encode((0, who, who, 3_000, 4_000)))), NO_WALLET)
    assert judge.holds.of(NO_WALLET) == (Hold(who, who, 3_000, 4_000, sure=True),)


# Recovery.


def test_a_recovered_node_counts_every_budget_as_used_up(world: PolicedWorld) -> None:
    judge = judge_of(world, RecoveredRecord(START.wall_ms, confirmed=False), in_force())
    judge.see_clock(START)
    for ms, expected in ((0, OVER), (DAY_MS - 1, OVER), (DAY_MS, APPROVED)):
        for wallet in (0, 1):
            assert says(judge, subject(world, "a", wallet), later(ms)) == expected
    assert (
        says(
            judge_of(world, in_force(UNLIMITED), RecoveredRecord(START.wall_ms, confirmed=False)),
            subject(world, "a"),
        )
        == APPROVED
    )


@pytest.mark.parametrize("ahead_ms", [0, 365 * DAY_MS], ids=["right", "a year ahead"])
def test_budgets_come_back_where_the_clock_was_wrong_at_the_recovery(
    ahead_ms: int, world: PolicedWorld
) -> None:
    """The peers and the owner correct it minutes later."""
    wrong_ms = START.wall_ms + ahead_ms
    recovered = RecoveredRecord(wrong_ms, confirmed=False)
    judge = judge_of(world, recovered, BootRecord(wrong_ms, bytes(16)), in_force())
    judge.see_clock(START)
    judge.confirm_clock(START)
    judge.recovery_entry(START)
    assert says(judge, subject(world, "coin"), START) == OVER
    assert says(judge, subject(world, "coin"), later(2 * DAY_MS)) == APPROVED


def test_a_recovered_node_that_jumps_ahead_is_still_exhausted(world: PolicedWorld) -> None:
    judge = judge_of(world, RecoveredRecord(START.wall_ms, confirmed=False), in_force())
    judge.see_clock(START)
    assert says(judge, subject(world, "a"), Now(START.wall_ms + 9 * DAY_MS, START.monotonic_ms + 1)) == OVER


def test_a_node_rebuilt_with_its_clock_set_back_is_exhausted_from_its_first_sure_time_on(
    world: PolicedWorld,
) -> None:
    set_back = RecoveredRecord(START.wall_ms - 5 * DAY_MS, confirmed=False)
    judge = judge_of(world, set_back, in_force())
    judge.see_clock(START)
    assert judge.recovery_entry(START) is None, "nobody has confirmed the time yet"
    judge.confirm_clock(START)
    entry = judge.recovery_entry(START)
    assert entry == RecoveredRecord(START.wall_ms, confirmed=True)
    judge.apply(entry, NO_WALLET)
    assert judge.recovery_entry(START) is None, "once"
    for known in (judge, judge_of(world, set_back, in_force(), entry)):
        known.confirm_clock(later(1))
        assert known.recovery_entry(later(1)) is None
        assert says(known, subject(world, "a"), later(DAY_MS - 1)) == OVER
        known.confirm_clock(later(DAY_MS))
        assert says(known, subject(world, "a"), later(DAY_MS)) == APPROVED


@pytest.mark.parametrize("ahead_ms", [0, 365 * DAY_MS], ids=["right", "a year ahead"])
def test_a_node_rebuilt_by_a_clock_that_was_ahead_has_its_budgets_after_their_window(
    world: PolicedWorld, ahead_ms: int
) -> None:
    wrong_ms = START.wall_ms + ahead_ms
    rebuilt = (RecoveredRecord(wrong_ms, confirmed=False), BootRecord(wrong_ms, bytes(16)), in_force())
    judge = judge_of(world, *rebuilt)
    judge.see_clock(START)
    judge.confirm_clock(START)
    assert says(judge, subject(world, "a")) == OVER
    assert says(judge, subject(world, "a"), later(DAY_MS - 1)) == OVER
    assert says(judge, subject(world, "a"), later(DAY_MS)) == APPROVED


@pytest.mark.parametrize("wrong_ms", [365 * DAY_MS, -365 * DAY_MS], ids=["ahead", "behind"])
def test_records_of_a_state_store_that_a_wrong_clock_took_over_are_exhausted_for_one_window(
    world: PolicedWorld, wrong_ms: int
) -> None:
    taken_over = RecoveredRecord(START.wall_ms + wrong_ms, confirmed=False)
    judge = judge_of(world, BootRecord(START.wall_ms, bytes(16)), in_force(), taken_over)
    judge.see_clock(START)
    assert says(judge, subject(world, "a")) == OVER
    judge.confirm_clock(START)
    entry = judge.recovery_entry(START)
    assert entry is not None
    judge.apply(entry, NO_WALLET)
    assert says(judge, subject(world, "a"), later(DAY_MS - 1)) == OVER
    assert says(judge, subject(world, "a"), later(DAY_MS)) == APPROVED


def test_what_is_listed_while_the_clock_is_in_doubt_looks_no_older_than_it_is(world: PolicedWorld) -> None:
    judge = judge_of(world, BootRecord(START.wall_ms - 9 * DAY_MS, bytes(16)))
    judge.see_clock(START)
    policy_ms = judge.budget_time(START)
    assert policy_ms < START.wall_ms
    texts = Texts(POLICY.replace("limits:", f'lists: {{new: ["script:{SCRIPT.hex()}"]}}\nlimits:', 1))
    kept = judge.profiles.adopt(texts, NO_WALLET, at_ms=START.wall_ms, policy_ms=policy_ms)
    assert kept.listed == ((SCRIPT, START.wall_ms),)


# A record that no longer loads.


@pytest.mark.filterwarnings("error::pytest.PytestUnraisableExceptionWarning")
def test_a_policy_record_that_no_longer_loads_is_one_line_at_the_start(
    world: PolicedWorld, tmp_path: Path
) -> None:
    datadir = DataDir(tmp_path / "home", "regtest")
    datadir.create()
    store = Store.create(datadir.database)
    seed = Seed(bytes(range(32)))
    exact = encode(world.roster)
    config = Config("node", "node0", "regtest")
    party = Party(datadir, config, make_part(config, seed, "", ()), store, world.roster, exact)
    party.append_records(kept_policy(POLICY.replace("schema: 1", "schema: 7"), 1))
    with pytest.raises(StateError) as wrong:
        serve_node(party, seed.keys("regtest"), lambda ready: None)
    store.close()  # as when a command exits while an interrupted read is still open
    said = str(wrong.value)
    assert str(datadir.database) in said
    assert "the active policy (version 1) no longer loads" in said
    assert "schema 1" in said
    assert "\n" not in said
    assert wrong.value.exit_code == 3
