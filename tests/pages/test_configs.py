"""What configs/ ships: golden cases pass, lint finds nothing to mend, the sets hold what they promise."""

from __future__ import annotations

import pytest
from profiles.shipped import CONFIGS, ENTERPRISE, NAMES, PERSONAL, file_of, shipped
from profiles.surveys import NOW_MS, surveyed

from assent.cli.commands import run
from cluster.signer.node.requests.tickets import MAX_REQUEST_LIFE_MS
from policy.exposure.answers import Need
from policy.judging.facts import WalletFacts
from policy.linting.locks import lint_node_losses
from policy.linting.membership import Signer
from policy.linting.profile import Known, Remark, Severity, lint
from policy.linting.together import lint_set
from policy.profile.profile import Profile
from policy.trying.golden import reasons_for, run_cases
from policy.verdict import Outcome

BTC = 100_000_000

ANYONE = "a stranger"
SET_UPS = ("solo", "tiers", "couple", "couple-spare", "company", "drawer")
"""What `assent start` gives the devices."""
GUIDES = CONFIGS.parent / "docs" / "guides"
NOTES = {
    "offline limits.velocity": "its owner looks at every single spend",
    "inheritance limits.velocity": "so does this one's",
    "drawer limits.velocity": "and this one's",
    "couple-spare limits.velocity": "and this one's keeper",
    "enterprise/base deny[0].when.hours": "after a restart it waits for its peers' clocks, as it should",
    "channels channels.dealers": "every channel needs a dealer",
    "routing channels.dealers": "so does this one's",
    "routing limits.velocity": "its owner looks at every ordinary payment",
    "routing channels.forward.open": "every forward is at risk",
    "routing channels.loop_out.open": "and every loop out",
    "subscription tiers[0].then": "that is what the tier is for",
}
"""What lint has to note of the shipped files, and why it stays so."""


def threshold(roles: tuple[str, ...]) -> int:
    return len(roles) // 2 + 1


def wallet_of(name: str, profile: Profile) -> WalletFacts | None:
    """The wallet that a file is for, where it belongs to a set."""
    for roles in (PERSONAL, ENTERPRISE):
        if name in map(file_of, roles):
            t = threshold(roles)
            return WalletFacts(True, "wallet", profile.network, len(roles), t, 20, roles)
    return None


def test_all_files_are_here() -> None:
    assert set(NAMES) == {
        *map(file_of, (*PERSONAL, *ENTERPRISE)), "enterprise/base", "inheritance", "intents", "shop", "subscription",
        "invoices", "channels", "routing", *SET_UPS,
    }  # fmt: skip


@pytest.mark.parametrize("name", NAMES)
def test_golden_cases(name: str) -> None:
    results = run_cases(shipped(name))
    wrong = {r.case.name: (r.outcome.name, [f"{why.tag}: {why.text}" for why in reasons_for(r)])
             for r in results if not r.passes}  # fmt: skip
    assert wrong == {}
    assert len(results) >= 2
    # A refusal for another reason than the one that was meant is no test of the rule.
    assert [r.case.name for r in results if r.case.expect is Outcome.REFUSE and not r.case.tags] == []
    assert any(r.case.expect is not Outcome.REFUSE for r in results) or name == "shop"


@pytest.mark.parametrize("name", NAMES)
def test_lint_finds_nothing_to_mend(name: str) -> None:
    profile = shipped(name)
    known = Known(wallet_of(name, profile), now_ms=NOW_MS, request_ms=MAX_REQUEST_LIFE_MS)
    found = lint(profile, known)
    assert [remark for remark in found if remark.severity is not Severity.NOTE] == []
    assert [remark for remark in found if f"{name} {remark.path}" not in NOTES] == []


def test_each_note_is_still_there_to_be_explained() -> None:
    seen = {f"{name} {r.path}" for name in NAMES for r in lint(shipped(name), Known(now_ms=NOW_MS))}
    assert seen == set(NOTES)


def test_the_command_says_so_too(capsys: pytest.CaptureFixture[str]) -> None:
    """`assent policy test` and `assent policy lint`, as a person gives them."""
    files = [str(CONFIGS / f"{name}.yaml") for name in NAMES]
    assert run(["policy", "test", *files, "--json"]) == 0
    shown = capsys.readouterr().out
    assert all(case.name in shown for name in NAMES for case in shipped(name).tests)
    assert run(["policy", "lint", *(str(CONFIGS / f"{role}.yaml") for role in PERSONAL)]) == 0


# The sets.


@pytest.mark.parametrize("roles", [PERSONAL, ENTERPRISE], ids=["personal", "enterprise"])
def test_a_set_has_nothing_to_mend(roles: tuple[str, ...]) -> None:
    found: tuple[Remark, ...] = lint_set({role: shipped(file_of(role)) for role in roles}, surveyed(roles))
    assert found == ()


@pytest.mark.parametrize("roles", [PERSONAL, ENTERPRISE], ids=["personal", "enterprise"])
def test_nothing_goes_to_a_stranger_but_by_the_yes_of_two_owners(roles: tuple[str, ...]) -> None:
    found = surveyed(roles)
    bands = [band for band in found.bands if band.place.name == ANYONE]
    assert all(band.alone == band.waiting == () for band in bands)
    asked = {band.up_to for band in bands if band.asked}
    assert asked == ({999, BTC // 10} if roles == PERSONAL else set())
    assert all(band.answers["home"].need == Need(owner=True) for band in bands if band.asked)
    assert {loss.sats for loss in found.losses if loss.place == ANYONE} == {0}


@pytest.mark.parametrize(
    ("roles", "place"), [(PERSONAL, "rescue"), (ENTERPRISE, "vault")], ids=["personal", "enterprise"]
)
def test_the_rescue_works_after_any_loss(roles: tuple[str, ...], place: str) -> None:
    """And always takes people: no quorum moves anything there by itself."""
    found = surveyed(roles)
    assert (found.rescue.always, found.rescue.gap) == ((place,), "")
    assert all(band.alone == band.waiting == () for band in found.bands if band.place.name == place)


def signs(roles: tuple[str, ...], place: str, sats: int) -> tuple[set[str], set[str]]:
    """The quorums that pay so much there: by themselves (after a delay at most), and with every yes."""
    (band,) = [
        band
        for band in surveyed(roles).bands
        if band.place.name == place and band.above < sats and (band.up_to is None or sats <= band.up_to)
    ]

    def words(quorums: tuple[frozenset[str], ...]) -> set[str]:
        return {"+".join(role for role in roles if role in quorum) for quorum in quorums}

    return words(band.waiting), words(band.asked)


def test_who_signs_what_of_the_personal_set() -> None:
    """As docs/reference/ready-policies.md says."""
    both = {"home+phone", "home+offline"}
    assert signs(PERSONAL, "friends", BTC // 100) == ({"home+phone"}, both)
    assert signs(PERSONAL, "friends", BTC // 10) == (set(), both)
    assert signs(PERSONAL, "friends", BTC) == (set(), {"home+offline"})
    assert signs(PERSONAL, "friends", BTC + 1) == (set(), set())
    assert signs(PERSONAL, "rescue", 1_000 * BTC) == (set(), {*both, "phone+offline"})


def test_who_signs_what_of_the_enterprise_set() -> None:
    """As docs/guides/enterprise-3-of-5.md says."""
    alone, asked = signs(ENTERPRISE, "suppliers", 2 * BTC)
    assert alone == {"treasury+operations+audit"}
    assert len(asked) == 9, "all ten threes but treasury, operations and cold, who control nothing"
    assert "treasury+operations+cold" not in asked
    assert signs(ENTERPRISE, "suppliers", 10 * BTC) == (set(), {"treasury+security+audit+cold"})
    assert signs(ENTERPRISE, "suppliers", 10 * BTC + 1) == (set(), set())
    assert len(signs(ENTERPRISE, "vault", 1_000 * BTC)[1]) == 10


@pytest.mark.parametrize(
    ("roles", "most"),
    [
        (PERSONAL, {("home",): 10_000_000, ("phone",): 55_000_000, ("offline",): 208_000_000}),
        (ENTERPRISE, {("treasury",): 15 * BTC, ("operations",): 15 * BTC, ("security",): 15 * BTC,
                      ("audit",): 15 * BTC, ("cold",): 20 * BTC}),
    ],
    ids=["personal", "enterprise"],
)  # fmt: skip
def test_the_worst_day_with_a_device_stolen(roles: tuple[str, ...], most: dict[tuple[str, ...], int]) -> None:
    """To listed payees only, and without anybody's yes."""
    found = {
        loss.stolen: loss.sats
        for loss in surveyed(roles).losses
        if str(loss.window) == "24h" and not loss.place
    }
    assert found == most


def test_who_can_tabulates_the_personal_set(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["policy", "who-can", *(str(CONFIGS / f"{role}.yaml") for role in PERSONAL)]) == 0
    assert set(capsys.readouterr().out.splitlines()) >= {
        "Pay friends",
        "  up to               home       phone      offline",
        "  1_000_000           alone      alone      owner",
        "  10_000_000          alone      owner      owner",
    }


def test_one_loss_locks_the_personal_set() -> None:
    nodes = tuple(Signer(role, role, shipped(file_of(role))) for role in PERSONAL)
    (remark,) = lint_node_losses(2, nodes, now_ms=NOW_MS)
    assert remark.text == (
        "without home, no new payee can be paid anything (at phone, offline: never only offline and phone), and too "
        "few policies can be loosened (at phone, offline: `change` needs the owner of home). Only the rescue is left"
    )


def days_loss(roles: tuple[str, ...], stolen: str):
    (loss,) = [
        loss
        for loss in surveyed(roles).losses
        if (loss.stolen, str(loss.window), loss.place) == ((stolen,), "24h", "")
    ]
    return loss


def test_a_thief_of_the_cold_node_burns_little_in_fees() -> None:
    loss = days_loss(ENTERPRISE, "cold")
    assert (loss.total_sats, loss.is_total_exact, loss.fees_sats) == (20 * BTC, True, 2_000_000)


def test_the_backup_guide_quotes_what_is_computed() -> None:
    page, loss = (GUIDES / "back-up.md").read_text(encoding="utf-8"), days_loss(PERSONAL, "phone")
    total = f"{'' if loss.is_total_exact else 'at most '}{loss.total_sats:_}"
    assert f"in 24h: {total}; to an address of his own: nothing" in page
    assert f"burnt in fees: at most {loss.fees_sats:_}\n" in page
    (kept,) = [kept for kept in surveyed(PERSONAL).kept if kept.lost == ("phone",)]
    assert dict(kept.places)["friends"] == BTC
    shown = f"without phone: a stranger up to {BTC // 10:_}; friends up to {BTC:_}; rescue\n"
    assert shown in page
