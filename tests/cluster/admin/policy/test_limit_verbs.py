"""The limits form: what a node shows of its limits, and how typed amounts change the text of its policy."""

from __future__ import annotations

import re

import msgspec
import pytest
from handset.standin import Home, Worker
from worlds.pairings import READY

from cluster.errors import ClusterError
from cluster.io.settings.amount_edits import with_parts
from cluster.io.settings.files import profile_of_text
from cluster.io.settings.limit_fields import limits_of, with_limits
from cluster.protocol.messages.changes.payees import ChangedParts

SOLO = READY["solo"]
POCKET, DAILY = "tiers[0].when.sent_up_to", "tiers[0].when.velocity.sum"


class Form:
    """The requests of the page to one node of three."""

    def __init__(self, policy: str) -> None:
        self.world = Home(policy)
        self.world.make_wallet(name="savings")
        self.ask = Worker(self.world).ask

    def limits(self) -> dict:
        return self.ask({"do": "limits", "wallet": "savings"})

    def edit(self, amounts: dict[str, object], unit: str = "sat", digest: str = "") -> dict:
        request = {"wallet": "savings", "digest": digest or self.limits()["digest"], "unit": unit}
        return self.ask({"do": "edit-limits", **request, "amounts": amounts})

    def review(self, edited: dict) -> dict:
        return self.ask({"do": "review-policy", **edited})


@pytest.fixture(scope="module")
def solo() -> Form:
    return Form(SOLO)


def fields_of(shown: dict) -> dict[str, int | None]:
    return {
        one["field"]: one["part"] or one["limit"]
        for tier in shown["tiers"]
        for one in tier["limits"]
        if one["field"]
    }


def test_a_tier_shows_the_wallets_limit_this_nodes_part_and_what_follows(solo):
    shown = solo.limits()
    pocket, known, larger, everything, every_payment = shown["tiers"]
    assert (shown["t"], shown["n"], shown["evil"]) == (2, 3, 1)
    assert [(one["measure"], one["limit"], one["part"]) for one in pocket["limits"]] == [
        ("sent", 200_000, None),
        ("sum", 1_000_000, 500_000),
        ("fees", 100_000, 50_000),
    ]
    assert pocket["limits"][1]["usage"][0]["left"] == 500_000
    assert (pocket["action"]["does"], pocket["above"]["owner"], pocket["is_above_certain"]) == (
        "approve",
        True,
        False,
    )
    assert (known["payees"], known["above"]["number"], known["is_above_certain"]) == ("own", False, True)
    assert (larger["above"]["number"], everything["limits"]) == (True, [])
    assert [(one["limit"], one["refuses"]) for one in every_payment["limits"]] == [(None, True)]


def test_above_the_last_tier_a_payment_is_refused():
    [tier, _] = Form(SOLO[: SOLO.index("  - name: known")]).limits()["tiers"]
    assert (tier["above"]["does"], tier["is_above_certain"]) == ("refuse", True)


@pytest.mark.parametrize("name", READY)
def test_every_field_of_a_ready_policy_can_be_lowered_whatever_its_tests_say(name):
    form = Form(re.sub(r"(?m)^change: .*", "change: {cooldown: 48h}", READY[name]))
    old = form.ask({"do": "policy"})["policies"][0]["text"]
    wanted = {field: (limit or 10**9) // 4 for field, limit in fields_of(form.limits()).items()}
    edited = form.edit({field: str(limit) for field, limit in wanted.items()})
    assert re.findall("#.*", edited["text"]) == re.findall("#.*", old)
    review = form.review(edited)
    assert (len(review["limits"]), review["others"]) == (len(wanted), [])
    assert review["direction"] == "tighter"
    assert form.ask({"do": "set-policy", **edited}, proven=True)["in_force"]
    assert fields_of(form.limits()) == wanted


def test_a_higher_limit_waits():
    form = Form(SOLO)
    edited = form.edit({DAILY: "0,015", POCKET: "0.002"}, "btc")
    assert edited["text"] == SOLO.replace("sum: 1_000_000sat", "sum: 3_000_000sat")
    review = form.review(edited)
    [change] = review["limits"]
    assert (review["direction"], review["cooldown_ms"], review["replaces"]) == (
        "looser",
        48 * 3_600_000,
        False,
    )
    assert [(change[at]["limit"], change[at]["part"]) for at in ("before", "after")] == [
        (1_000_000, 500_000),
        (3_000_000, 1_500_000),
    ]
    waiting = form.ask({"do": "set-policy", **edited}, proven=True)["change"]
    assert fields_of(form.limits())[DAILY] == 500_000
    assert form.review({"id": waiting["id"]})["limits"] == [change]
    assert form.review(edited)["replaces"]
    assert form.review(form.edit({DAILY: "400000"}))["replaces"]
    assert not form.review(form.edit({POCKET: "100000"}))["replaces"]


def test_a_review_hides_no_other_change_behind_a_limit(solo):
    text = SOLO.replace("sum: 1_000_000sat, fees: 100_000sat", "sum: 900_000sat, fees: 900_000sat")
    review = solo.review({"text": text})
    assert [change["after"]["limit"] for change in review["limits"]] == [900_000]
    assert [(other["direction"], other["path"]) for other in review["others"]] == [
        ("looser", "tiers.pocket-money.when.velocity")
    ]
    assert review["direction"] == "both"


@pytest.mark.parametrize(
    ("typed", "unit"),
    [
        ("500.000", "sat"),
        ("1,000", "btc"),
        ("", "sat"),
        ("0", "sat"),
        ("1, x: 2", "sat"),
        ("22000000", "btc"),
    ],
)
def test_a_bad_amount_is_reported_at_its_field(solo, typed, unit):
    edited = solo.edit({DAILY: "1", POCKET: typed}, unit)
    assert [(fault["field"], fault["code"]) for fault in edited["faults"]] == [(POCKET, "invalid-amount")]
    assert edited["text"] == ""


@pytest.mark.parametrize(
    ("amounts", "digest", "code"),
    [
        ({POCKET: "5"}, "00", "stale-policy"),
        ({"name": "5"}, "", "invalid-field"),
        ({POCKET: 5}, "", "invalid-field"),
    ],
)
def test_an_edit_of_another_policy_or_field_is_refused(solo, amounts, digest, code):
    with pytest.raises(ClusterError) as raised:
        solo.edit(amounts, digest=digest)
    assert raised.value.code == code


def test_only_the_amounts_change_in_a_text_with_quotes_accents_and_windows_line_ends():
    template = (
        "schema: 1 # é€𝄞\r\nname: x\r\nnetwork: regtest\r\n"
        "limits: {{amount: {{sent: {}, total: {}}}, "
        "velocity: [{{window: 7d, count: 3}}, {{window: 24h, sum: {}}}]}}\r\n"
        "tiers: [{{name: all, when: {{pays_only: anyone}}, then: ask}}]\r\n"
    )
    text = template.format("'1 BTC'", "unlimited", "2btc")
    paths = [limit.path for limit in limits_of(profile_of_text(text)) if limit.is_editable]
    assert with_limits(text, dict(zip(paths, (None, 5_000, 7), strict=True))) == template.format(
        "unlimited", "5_000sat", "7sat"
    )


def test_a_figure_that_is_typed_again_keeps_the_sum():
    form = Form(SOLO.replace("sum: 1_000_000sat", "sum: 1_000_001sat"))
    assert "sum: 1_000_001sat" in form.edit({DAILY: "500000"})["text"]


def test_the_form_warns_of_a_payment_above_the_daily_figure(solo):
    assert solo.review(solo.edit({POCKET: "500000"}))["warnings"] == []
    [warning] = solo.review(solo.edit({POCKET: "500001"}))["warnings"]
    assert "500,001 sat" in warning
    assert "500,000 sat" in warning


def test_typed_amounts_have_the_figures_of_the_limits(solo):
    listed = solo.ask({"do": "amounts", "wallet": "savings"})
    assert {"name": "pocket-money.sum", "value": "500,000 sat"}.items() <= listed["amounts"][1].items()
    typed = solo.ask({"do": "amounts", "wallet": "savings", "amounts": {"pocket-money.sum": "100000sat"}})
    assert [(change["old"], change["new"]) for change in typed["changes"]] == [("500,000 sat", "100,000 sat")]
    assert len(typed["warnings"]) == 1
    parts = msgspec.convert(typed["parts"], ChangedParts)
    assert "sum: 200_000sat" in with_parts(SOLO, "", parts)[0]


def test_a_difference_gives_the_daily_figure_beside_the_sum():
    form = Form(SOLO)
    text = SOLO.replace("sum: 1_000_000sat", "sum: 3_000_000sat")
    waiting = form.ask({"do": "set-policy", "text": text}, proven=True)
    for [difference] in (waiting["changes"], waiting["change"]["changes"]):
        assert difference["text"].endswith("500,000 sat -> 1,500,000 sat")
