# tier: ci
"""One change of amounts for all nodes: what it may hold, what screens show of it, and what it does to a text."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace
from worlds.pairings import READY

from assent._device.shipped import shipped
from cluster.errors import UsageError
from cluster.features.pairing.protocol.tiers import Tiers, with_tiers
from cluster.io.settings.amount_edits import PartsDiffer, parts_between, with_parts
from cluster.io.settings.files import profile_of_texts
from cluster.io.settings.named_amounts import named_amounts, read_pairs, typed_parts
from cluster.io.settings.policy_parts import parts_of
from cluster.protocol.messages.changes.payees import ChangedPart, PartRow
from cluster.protocol.requests.changes.amount_changes import (
    WalletShape,
    amount_changes,
    amount_warnings,
    check_parts,
)
from cluster.protocol.requests.changes.part_amounts import amounts_in, unit_at
from cluster.protocol.requests.changes.policy_changes import rule_of
from policy.comparing.diff import Direction, compare
from policy.judging.facts import WalletFacts
from policy.judging.velocity import node_part
from taproot import Network

TIERS, COMPANY = READY["tiers"], READY["company"]
THREE, FIVE = WalletShape(2, 3), WalletShape(3, 5)
ENTERPRISE = {file.stem: file.read_text() for file in (shipped("configs") / "enterprise").iterdir()}
BASE = ENTERPRISE.pop("base")
POLICIES = {name: (text, "") for name, text in READY.items()} | {
    name: (text, BASE) for name, text in ENTERPRISE.items()
}


def typed(text: str, *words: str, base: str = "", shape: WalletShape = THREE) -> tuple[ChangedPart, ...]:
    return typed_parts(text, base, read_pairs(words), shape)


def shown(parts, shape=THREE) -> dict[str, tuple[str, str]]:
    return {change.name: (change.old, change.new) for change in amount_changes(parts, shape)}


def with_row(part: ChangedPart, path: str, **fields: str) -> ChangedPart:
    return replace(part, rows=tuple(replace(row, **fields) if row.path == path else row for row in part.rows))


[USUAL] = typed(COMPANY, "usual=1btc")


def test_the_larger_amount_alone_gives_the_text_of_the_set_up():
    parts = typed(TIERS, "larger=0.5btc")
    assert shown(parts) == {"larger": ("0.1 BTC", "0.5 BTC"), "larger.sum": ("0.2 BTC", "1 BTC")}
    assert amount_warnings(parts, THREE) == []
    before, after = (with_tiers(READY, tiers)["tiers"] for tiers in (Tiers(), Tiers(larger_sats=50_000_000)))
    assert with_parts(before, "", parts) == with_parts(TIERS, "", parts) == (after, "")


def test_a_daily_figure_that_the_owner_chose_stays_and_is_warned_of():
    parts = typed(TIERS, "larger=0.5btc", "larger.sum=0.2btc")
    assert list(shown(parts)) == ["larger"]
    assert len(amount_warnings(parts, THREE)) == 1
    assert list(shown(typed(with_parts(TIERS, "", parts)[0], "larger=0.15btc"))) == ["larger"]


@pytest.mark.parametrize("name", POLICIES)
def test_every_amount_of_a_shipped_policy_changes_alone_and_is_shown(name):
    text, base = POLICIES[name]
    for amount in named_amounts(text, base, FIVE):
        word = {"%": "3%", "B": "3sat/vB"}.get(
            amount.value[-1], "7" if amount.value.isdigit() else "250001sat"
        )
        word = "3%" if amount.name.endswith("share") else word
        parts = typed(text, f"{amount.name}={word}", base=base, shape=FIVE)
        new = with_parts(text, base, parts)
        pairs = zip(named_amounts(text, base, FIVE), named_amounts(*new, FIVE), strict=True)
        differences = {old.label: (old.value, now.value) for old, now in pairs if old != now}
        assert {it.label: (it.old, it.new) for it in amount_changes(parts, FIVE)} == differences
        assert amount.label in differences
        assert re.findall("#.*", new[0]) == re.findall("#.*", text.partition("\ntests:")[0])
        assert profile_of_texts(*new).tests == ()
    assert parts_between(text, base, *new) == parts


def test_a_part_fits_however_it_is_written():
    other = (
        COMPANY.replace("sent_up_to: 0.5btc", "sent_up_to: '50,000,000 sats'  # half")
        .replace("window: 7d, sum: 5btc", "sum: 5 BTC, window: 1w")
        .replace("[suppliers, own]", "[own, suppliers]")
    )
    assert "sent_up_to: 100_000_000sat  # half" in with_parts(other, "", [USUAL])[0]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("sent_up_to: 0.5btc", "sent_up_to: 0.4btc"),
        ("window: 7d", "window: 24h"),
        ("pays_only: [suppliers, own]", "pays_only: anyone"),
        ("then: approve", "then: ask"),
        ("      fee_up_to: 200_000sat\n", ""),
        ("schema: 1", "schema: 1\nevil_nodes: 0"),
    ],
)
def test_a_node_with_another_tier_differs(old, new):
    with pytest.raises(PartsDiffer) as raised:
        with_parts(COMPANY.replace(old, new), "", [USUAL])
    assert not raised.value.is_absent


def test_a_policy_without_the_tiers_is_not_concerned_even_if_it_has_the_limits():
    with pytest.raises(PartsDiffer) as raised:
        with_parts(READY["drawer"], "", typed(TIERS, "larger=1btc", "fee.max=5000sat"))
    assert raised.value.is_absent


def test_a_part_does_not_fit_twice():
    with pytest.raises(PartsDiffer):
        with_parts(with_parts(COMPANY, "", [USUAL])[0], "", [USUAL])


def test_a_part_of_the_base_fits_every_node_of_the_enterprise():
    parts = typed(ENTERPRISE["audit"], "everyday=3btc", "large.sum=150btc", base=BASE, shape=FIVE)
    [base] = {with_parts(text, BASE, parts)[1] for text in ENTERPRISE.values()}
    assert "sum: 30_000_000_000sat" in base


@pytest.mark.parametrize("name", POLICIES)
def test_nothing_but_an_amount_can_change(name):
    for part in parts_of(*POLICIES[name]):
        for path in part.values:
            if unit_at(part.tier, path) is None:
                with pytest.raises(ValueError, match="is not an amount"):
                    check_parts([part.changed({path: "77"})])
            else:
                assert not re.search("window|delay|people|nodes|quorum|then|timeout|within|open", path)


@pytest.mark.parametrize(
    "parts",
    [
        [],
        [USUAL, USUAL],
        [replace(USUAL, tier=f"t{number}") for number in range(9)],
        [replace(USUAL, tier="a\x1b[2J")],
        [replace(USUAL, rows=USUAL.rows[::-1])],
        [replace(USUAL, rows=(*USUAL.rows, PartRow(USUAL.rows[-1].path, "1")))],
        [with_row(USUAL, "when.velocity.window", old="7d\n")],
        [with_row(USUAL, "when.sent_up_to", old="x")],
        *(
            [with_row(USUAL, "when.sent_up_to", new=new)]
            for new in ("", "0", "01", "50000000", "unlimited", "9" * 16)
        ),
    ],
)
def test_malformed_parts_are_refused(parts):
    with pytest.raises(ValueError):
        check_parts(parts)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("cooldown: 48h", "cooldown: 1h"),
        ("window: 7d", "window: 1h"),
        (", fees: 600_000sat", ""),
        ("usual", "other"),
    ],
)
def test_two_policies_that_differ_in_more_have_no_parts(old, new):
    raised = COMPANY.replace("max: 2_000_000sat", "max: 3_000_000sat")
    assert len(parts_between(COMPANY, "", raised, "")) == 1
    with pytest.raises(ValueError, match="more than amounts"):
        parts_between(COMPANY, "", raised.replace(old, new), "")


@pytest.mark.parametrize("evil", ["", "evil_nodes: 0\n", "evil_nodes: 2\n"])
@pytest.mark.parametrize(("t", "n"), [(1, 2), (2, 2), (2, 3), (3, 5), (4, 7)])
def test_the_figure_is_what_the_node_enforces(evil, t, n):
    [usual, *_] = parts_of(evil + COMPANY, "")
    [total] = (it for it in amounts_in("usual", usual.values, WalletShape(t, n)) if it.name == "usual.sum")
    wallet = WalletFacts(True, "main", Network.REGTEST, n, t, 20)
    assert total.figure(1_000_003) == node_part(1_000_003, profile_of_texts(evil + COMPANY, ""), wallet)
    assert total.figure(total.written(1_000_003)) == 1_000_003


def test_a_difference_is_never_rounded_away():
    part = with_row(with_row(USUAL, "when.sent_up_to", new=""), "when.velocity.sum", new="500000001")
    assert shown([part], FIVE) == {"usual.sum": ("5 BTC", "5.00000001 BTC")}


@pytest.mark.parametrize(
    ("words", "code"),
    [
        (["larger"], "invalid-field"),
        (["larger=1btc", "larger=2btc"], "invalid-field"),
        (["lager=1btc"], "invalid-field"),
        (["larger=1"], "invalid-amount"),
        (["larger=unlimited"], "invalid-amount"),
        (["larger=0.1btc"], "invalid-amount"),
        (["larger=20000000btc"], "invalid-amount"),
        (["small=0.1btc"], "invalid-amount"),
        (["small.count=0"], "invalid-amount"),
        (["small.count=many"], "invalid-amount"),
        (["fee.min_rate=3000sat/vB"], "invalid-amount"),
    ],
)
def test_bad_input_gets_one_line(words, code):
    with pytest.raises(UsageError) as raised:
        typed(TIERS, *words)
    assert raised.value.code == code
    assert "\n" not in str(raised.value)


def test_writing_change_amounts_loosens_and_needs_the_base():
    rule = "change: {cooldown: 3d, cancel: [any-node]"
    without, false, true = (
        profile_of_texts(TIERS.replace(rule, rule + key), "")
        for key in ("", ", amounts: false", ", amounts: true")
    )
    assert without.digest == false.digest != true.digest
    assert compare(without, true).direction is Direction.LOOSER
    assert compare(true, without).direction is Direction.TIGHTER
    own = "schema: 1\nname: own\nnetwork: regtest\nextends: tiers\nchange: {cooldown: 1h, amounts: true}\n"
    assert not rule_of(profile_of_texts(own, TIERS)).amounts
    assert rule_of(profile_of_texts(own, TIERS.replace(rule, rule + ", amounts: true"))).amounts
