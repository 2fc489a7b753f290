"""`channels.forward` and `channels.loop_out`: how they are read, compared, linted and explained, and what they risk."""

import json
from dataclasses import replace

import pytest
from profiles.shipped import CONFIGS, NAMES, shipped, texts

from assent._device.policies.ready import READY_NAMES
from assent.cli.commands import run
from cluster.io.settings.files import SettingsError, profile_of_texts
from cluster.io.settings.limit_fields import with_limits
from cluster.io.settings.policy_text import read_values, write_values
from lightning.log.capacity import SMALL_HTLC_SATS
from policy.comparing.diff import Direction, compare
from policy.explaining.prose import explain_profile
from policy.exposure.losses import DAY
from policy.exposure.routing import loop_out_losses, routing_risk
from policy.exposure.survey import daily_losses, survey
from policy.judging.facts import WalletFacts
from policy.linting.profile import Known, Severity, lint
from policy.linting.routing import LEAST_FORWARD_SATS
from policy.linting.together import lint_set
from policy.profile.windows import Lifetime, Rolling
from taproot import Network
from taproot.spend import MAX_MONEY_SATS

TEXT, FILE = texts("routing").text, str(CONFIGS / "routing.yaml")
A, B, NOW_MS = "a" * 64, "b" * 64, 1_800_000_000_000
OTHER = "node:0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798"
FORWARD = TEXT[TEXT.index("  forward:") : TEXT.index("  loop_out:")]
LOOP_OUT = TEXT[TEXT.index("  loop_out:") : TEXT.index("limits:")]
SECTION = TEXT[TEXT.index("\nchannels:") : TEXT.index("limits:")]
CHILD = "schema: 1\nname: mine\nnetwork: regtest\nextends: routing\nchange: {cooldown: 48h}\n"
RECEIVE_ONLY = "schema: 1", "schema: 1\nreceive_only: true"


def changed(old, new, text=TEXT):
    assert old in text
    return text.replace(old, new, 1)


def edited(old="", new=""):
    return profile_of_texts(changed(old, new), "")


def wallet(t, n):
    return WalletFacts(True, "wallet", Network.REGTEST, n, t, 20)


def members(*profiles):
    return dict(zip("abcde", profiles, strict=False))


def test_the_example_says_what_its_comments_say():
    section = shipped("routing").channels
    assert section.forward.range_of(bytes.fromhex(B))[1:] == (100_000, 1_500_000)
    assert section.forward.least_fee_msat(5_000_999) == 6_000
    assert section.loop_out.most_cost_msat(500_000_000) == 7_000_000


def test_no_ready_policy_has_either_or_a_new_digest():
    having = [name for name in NAMES for rule in shipped(name).channel_rules if rule.forward or rule.loop_out]
    assert having == ["routing"]
    assert "routing" not in READY_NAMES
    assert shipped("channels").digest.hex().startswith("fa7ba67792ccbb82")


@pytest.mark.parametrize("channel", ["1" * 64, "0" * 64, "0b" + "1" * 62, "1e" + "2" * 62, "C" * 64])
def test_an_id_that_looks_like_a_number_is_read_and_survives_edits(channel):
    text, section = changed(A, channel), edited(A, channel).channels
    assert section.forward.range_of(bytes.fromhex(channel))
    for rewritten in (write_values(read_values(text), ()), with_limits(text, {"limits.amount.sent": 5_000})):
        assert rewritten != text
        assert profile_of_texts(rewritten, "").channels == section


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        *(
            (A, short, f"`assent channel show {short}`")
            for short in (A[:12], "1" * 12, "0" * 12, "0b12345678ab")
        ),
        (A, "812345x12x0", "not a channel's id"),
        (A, A + "a", "not a channel's id"),
        (B, A.upper(), "listed twice"),
        ("min: 0sat", "min: 2_000_001sat", "min: 2_000_001sat is above `max`"),
        ("min: 0sat", "min: 0%", "not a unit here"),
        ("min: 0sat", "min: 0", "has no unit"),
        (", max: 2_000_000sat", "", "max: is missing"),
        ("open: 500_000sat", "", "forward.open: is missing"),
        ("open: 500_000sat", "open: unlimited", "forward.open"),
        ("fee: 1sat", "fee: 1btc", "out of range"),
        (FORWARD, "  forward: true\n", "write a mapping"),
        (FORWARD, f"  forward: {{channels: [{A}], open: 1btc}}\n", "is a list"),
        (FORWARD, "  forward: {channels: {}, open: 1btc}\n", "has 0 channels"),
        ("providers: [", "providers: [anyone, ", "not a node id"),
        ("open: 1_000_000sat", "open: 0sat", "loop_out.open"),
        ("fees: {window: 30d, sum: 50_000sat}", "", "loop_out.fees: is missing"),
        ("# forgiven: 2027-01", "forgiven: 2027-02", "is not a time"),
    ],
    ids=lambda text: text[:12],
)
def test_a_mistake_is_named(old, new, said):
    with pytest.raises(SettingsError) as raised:
        edited(old, new)
    assert said in str(raised.value)


@pytest.mark.parametrize(
    ("old", "new", "key"),
    [
        (A, f"{'c' * 64}: {{max: 1btc}}\n      {A}", "forward.channels"),
        ("min: 100_000sat", "min: 99_999sat", "forward.channels"),
        ("max: 1_500_000sat", "max: 1_500_001sat", "forward.channels"),
        ("open: 500_000sat", "open: 500_001sat", "forward.open"),
        ("fee: 1sat", "fee: 0sat", "forward.fee"),
        ("fee_share: 0.1%", "fee_share: 0.09%", "forward.fee_share"),
        ("providers: [", f"providers: [{OTHER}, ", "loop_out.providers"),
        ("open: 1_000_000sat", "open: 1_000_001sat", "loop_out.open"),
        ("fee: 2_000sat", "fee: 2_001sat", "loop_out.fee"),
        ("fee_share: 1%", "fee_share: 1.01%", "loop_out.fee_share"),
        ("window: 30d", "window: 29d", "loop_out.fees"),
        ("sum: 50_000sat", "sum: 50_001sat", "loop_out.fees"),
        ("# forgiven", "forgiven", "loop_out.forgiven"),
    ],
    ids=lambda text: text[:18],
)
def test_widening_any_field_loosens_unless_another_layer_keeps_it(old, new, key):
    narrow, wide = edited(), edited(old, new)
    assert narrow.digest != wide.digest
    [change] = compare(narrow, wide).changes
    assert change.direction is Direction.LOOSER
    assert change.text.startswith(f"`channels`: {key} ")
    assert compare(wide, narrow).direction is Direction.TIGHTER
    kept = profile_of_texts(CHILD + SECTION, changed(old, new))
    assert compare(profile_of_texts(CHILD + SECTION, TEXT), kept).direction is Direction.SAME
    assert compare(kept, profile_of_texts(CHILD, changed(old, new))).direction is Direction.LOOSER


@pytest.mark.parametrize(
    ("part", "risk"),
    [(FORWARD, "takes up to 500_000sat"), (LOOP_OUT, "gets 1_000_000sat once, and 50_000sat in every 30d")],
    ids=["forward", "loop_out"],
)
def test_turning_either_on_loosens_and_names_the_sum_at_risk(part, risk):
    off, on = edited(part, ""), edited()
    assert compare(on, off).direction is Direction.TIGHTER
    assert compare(off, on).direction is Direction.LOOSER
    for said in (compare(off, on).changes, explain_profile(on), lint(on)):
        assert any(risk in each.text for each in said)
    assert not any(risk in each.text for each in (*explain_profile(off), *lint(off)))
    # Dropping a section that lacks it uncovers the base's.
    covering = profile_of_texts(CHILD + changed(part, "", SECTION), TEXT)
    assert any("turns off" in remark.text for remark in lint(covering))
    assert compare(covering, profile_of_texts(CHILD, TEXT)).direction is Direction.LOOSER
    with pytest.raises(SettingsError, match="the base profile"):
        profile_of_texts(CHILD + SECTION, changed(part, ""))


@pytest.mark.parametrize(
    ("old", "new", "paths"),
    [
        (B, "#", ["forward.channels"]),
        ("min: 100_000sat", "min: 1_497_001sat", [f"forward.channels.{B[:12]}"]),
        ("max: 0.16btc", "max: 100_000sat", [f"forward.channels.{B[:12]}.min"]),
        ("open: 500_000sat", "open: 2_999sat", ["forward.open"]),
        ("open: 500_000sat", "open: 1btc", ["forward.open"]),
        (FORWARD, FORWARD.replace("1sat", "0sat").replace("0.1%", "0%"), ["forward.fee"]),
        ("fee_share: 0.1%", "fee_share: 10%", ["forward.fee_share"]),
        ("open: 1_000_000sat", "open: 30_000sat", ["loop_out.fees", "loop_out.open"]),
        ("fee_share: 1%", "fee_share: 0.1%", ["loop_out.fee_share"]),
        ("fee_share: 1%", "fee_share: 6%", ["loop_out.fee_share"]),
        ("sum: 50_000sat", "sum: 12_000sat", ["loop_out.fees"]),
        ("window: 30d", "window: 1h", ["loop_out.fees"]),
        ("pays_only: anyone", "pays_only: anyone, asked_by: [laptop]", ["loop_out.started_by"]),
        ("tiers:", "tiers:\n  - {name: trap, when: {sent_up_to: 1btc}, then: freeze}", ["loop_out"]),
        (*RECEIVE_ONLY, ["forward", "loop_out"]),
    ],
    ids=lambda value: str(value)[:18],
)
def test_lint_warns_of_useless_and_dangerous_settings(old, new, paths):
    remarks = lint(edited(old, new), Known(wallet(3, 4)))
    assert [r.path.removeprefix("channels.") for r in remarks if r.severity is Severity.WARNING] == paths


def test_more_clients_another_time_and_a_larger_part_of_the_sums_loosen():
    assert compare(edited("# started_by", "started_by"), edited()).direction is Direction.LOOSER
    times = (edited("# forgiven: 2027", f"forgiven: {year}") for year in (2099, 2027))
    assert compare(*times).direction is Direction.BOTH
    child = CHILD + "evil_nodes: 2\ntiers: [{name: none, when: {pays_only: anyone}, then: refuse}]\n"
    old, new = (profile_of_texts(child, f"{TEXT}evil_nodes: {count}\n") for count in (2, 0))
    assert compare(old, new).direction in {Direction.LOOSER, Direction.BOTH}


def test_a_2_of_4_is_told_that_it_cannot_forward(capsys):
    assert run(["policy", "lint", *[FILE] * 4, "--roles", "a,b,c,d"]) == 0
    text = " ".join(capsys.readouterr().out.split())
    assert "allows nothing in a 2-of-4" in text
    assert "pinning" not in text


def test_a_list_that_only_the_rescue_names_is_used():
    rescue = (
        "rescue: {to: cold, fee: 200_000sat}\nlists: {cold: [bcrt1qsf800p6p285u338hc0yzr589mftr5s9m9wknx2]}\n"
    )
    assert "lists.cold" not in [remark.path for remark in lint(profile_of_texts(TEXT + rescue, ""))]


def test_lint_knows_the_smallest_forward_of_the_log():
    assert LEAST_FORWARD_SATS == SMALL_HTLC_SATS


def test_lint_advises_on_skipped_cases_whatever_their_words():
    profiles = members(edited(), edited(), edited())
    found = survey(profiles, threshold=2, now_ms=NOW_MS)
    assert found.notes and not found.skipped
    found = replace(found, notes=("left out", "assumed, not checked"), skipped=("left out",))
    mends = {remark.text: remark.mend for remark in lint_set(profiles, found)}
    assert (mends["left out"], mends["assumed, not checked"]) == ("check fewer rules at a time", "nothing")


def test_lint_names_members_that_disagree_and_counts_loop_outs_as_a_loss():
    profiles = members(edited(), edited("open: 500_000sat", "open: 400_000sat"), edited(LOOP_OUT, ""))
    remarks = lint_set(profiles, survey(profiles, threshold=2, now_ms=NOW_MS))
    theft, differing, lacking = (r for r in remarks if r.severity is Severity.WARNING)
    assert "1_050_000sat" in theft.text
    assert theft.mend.startswith("lower `open`")
    assert "`forward.open`" in differing.text
    assert "at c; it needs 3 members, and has 2" in lacking.text


@pytest.mark.parametrize(
    ("t", "opens", "stolen", "lent"),
    [
        (2, (900, 900, 900), "", 900),
        (2, (300, 600, 900), "", 300),
        (2, (300, 600, 900), "a", 600),
        (3, (900, 900, 900, 900), "", 800),
        (3, (900, 900, 900, 900), "a", 900),
        (3, (900, 900, 900, 900), "ab", 1_200),
        (3, (900, 300, 300, 9_000), "a", 400),
    ],
)
def test_a_thief_alternates_quorums(t, opens, stolen, lent):
    profiles = members(*(edited("open: 1_000_000sat", f"open: {sats}sat") for sats in opens))
    taken, fees = loop_out_losses(profiles, wallet(t, len(opens)), stolen, DAY)
    assert taken - fees == lent


def test_time_refills_only_the_fees():
    profiles, shape = members(*[edited()] * 3), wallet(2, 3)
    assert loop_out_losses(profiles, shape, "a", Rolling(61 * DAY.length_ms)) == (1_150_000, 150_000)
    assert loop_out_losses(profiles, shape, "a", Lifetime())[1] >= MAX_MONEY_SATS
    assert {loss.total_sats for loss in daily_losses(profiles, threshold=2, now_ms=NOW_MS)} == {1_050_000}


def test_nothing_is_at_risk_if_an_honest_member_of_each_quorum_refuses():
    refusing = edited(*RECEIVE_ONLY)
    assert routing_risk(members(edited(), refusing, refusing), wallet(2, 3)).sentences() == []
    assert routing_risk(members(edited(), edited(), refusing), wallet(2, 3)).forward_sats == 500_000


def test_who_can_names_the_sums_and_includes_loop_outs_in_every_total(capsys):
    command = ["policy", "who-can", FILE, FILE, FILE, "--roles", "a,b,c"]
    assert run([*command, "--json"]) == 0
    facts = json.loads(capsys.readouterr().out)
    assert facts["routing"] == {
        "forward_open_sats": 500_000,
        "loop_out_open_sats": 1_000_000,
        "loop_out_fees": [{"window": "30d", "sats": 50_000}],
    }
    keys = "sats", "total_sats", "loop_out_sats"
    assert {loss[key] for loss in facts["worst_losses"] for key in keys} == {1_050_000}
    token, machine = (facts["stolen_token"][key][0] for key in ("losses", "machine_losses"))
    assert (token["to_anyone_sats"], token["fees_sats"], machine["to_strangers_sats"]) == (
        0,
        50_000,
        1_050_000,
    )
    assert run(command) == 0
    text = " ".join(capsys.readouterr().out.split())
    assert "replacement cycling, takes up to 500_000sat" in text
    assert "1_000_000sat once, and 50_000sat in 30d" in text
