"""`assent start` offers the three tiers, and every device shows only tiers that both online nodes enforce."""

from __future__ import annotations

import sys
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace

import click
import pytest
from e2e.joined import QUICK, Devices
from msgspec import structs
from worlds.homely import Home
from worlds.pairings import READY, fresh_invitation, meet, raises_code, seat, table
from worlds.started import RESCUE

from assent._device.joining import owner, start
from assent._device.joining.tiers import TiersChosen
from assent._device.joining.wallet_options import WalletOptions, offer_tiers, tiers_of
from assent.cli.commands import run
from assent.cli.joining import screen, terminal_owner
from cluster.errors import UsageError
from cluster.features.pairing.policy_upgrade import Choices, is_outdated, upgrade_of
from cluster.features.pairing.protocol.set_ups import ready_policy
from cluster.features.pairing.protocol.summary import custom_policies
from cluster.features.pairing.protocol.tiers import Tiers, tiers_in, with_tiers
from cluster.io.settings.files import profile_of_text

CHOSEN = Tiers(10_000_000, 40_000_000, "safe")
"""Each amount is one that the shipped file has in another place."""


def planned(rescue=""):
    invitation = fresh_invitation()
    seats = [seat(invitation, name) for name in ("home", "phone", "safe")]
    meet(table(invitation, seats[0], set_up="tiers", rescue=rescue, tiers=CHOSEN), *seats)
    return seats[0].read


@pytest.fixture
def chooses(monkeypatch):
    """Type exactly these lines at the questions about the wallet, and return what was chosen."""
    terminal = SimpleNamespace(isatty=lambda: True, write=sys.stderr.write)
    monkeypatch.setattr(terminal_owner, "sys", SimpleNamespace(stdin=terminal, stderr=terminal))
    asked = terminal_owner.TerminalOwner(SimpleNamespace(output=SimpleNamespace(talk=print)))

    def choose(*typed, **given):
        lines, options = list(typed), WalletOptions(listen="127.0.0.1:1", **given)
        monkeypatch.setattr(click.termui, "visible_prompt_func", lambda _: lines.pop(0))
        counted = options if options.set_up else offer_tiers(options, "home", asked)
        invited = start._new_invitation(counted, None, asked)
        tiers = tiers_of(options, invited, "home", None, asked)
        assert not lines
        return invited, tiers

    return choose


@pytest.mark.parametrize("offline", [(), ("offline",)])
def test_a_script_meets_no_new_question_and_gets_no_tiers(chooses, offline):
    for typed, given in ((("", ""), {}), (("3", "2"), {}), ((), {"devices": 3, "threshold": 2})):
        invited, tiers = chooses(*typed, offline=offline, **given)
        assert (invited.set_up, invited.threshold, invited.offline, tiers) == ("solo", 2, offline, None)


def test_start_offers_the_tiers_and_asks_again_for_an_unusable_amount(chooses):
    with pytest.raises(TiersChosen):
        chooses("", "tier", "Tiers")
    typed = ("5", "0.1 BTC", "0.1btc", "40,000,000 sat")
    invited, tiers = chooses(*typed, set_up="tiers", offline=("safe",))
    assert (invited.set_up, invited.nodes, invited.threshold, tiers) == ("tiers", 3, 2, CHOSEN)
    assert chooses("", "", set_up="tiers")[1] == Tiers()
    assert (
        chooses(set_up="tiers", small_up_to="0.1btc", offline_above="0.4btc", offline=("safe",))[1] == CHOSEN
    )


def test_a_resumed_set_up_keeps_its_amounts_and_an_approved_one_takes_no_others(chooses):
    invited, tiers = chooses("0.1btc", "0.4btc", set_up="tiers", offline=("safe",))
    other = WalletOptions("tiers", offline_above="1btc")
    assert tiers_of(other, invited, "home", tiers, None) == Tiers(10_000_000, 10**8, "safe")
    approved = structs.replace(invited, kept=object())
    assert tiers_of(WalletOptions("tiers"), approved, "home", tiers, None) == CHOSEN
    for each, earlier in ((approved, tiers), (structs.replace(approved, set_up="solo"), None)):
        with raises_code(UsageError, "conflicting-options"):
            tiers_of(other, each, "home", earlier, None)


@pytest.mark.parametrize(
    ("given", "code"),
    [
        ({"devices": 4}, "conflicting-options"),
        ({"threshold": 3}, "conflicting-options"),
        ({"offline": ("bank", "cellar")}, "conflicting-options"),
        ({"offline": ("off",)}, "invalid-name"),
        ({"small_up_to": "1btc", "offline_above": "1btc"}, "invalid-amount"),
        ({"offline_above": "20000000btc"}, "invalid-amount"),
    ],
)
def test_options_that_contradict_the_tiers_are_refused(given, code):
    with raises_code(UsageError, code):
        WalletOptions("tiers", **given).check("regtest")


def test_one_table_shows_the_tiers_the_loss_of_the_signer_and_the_true_threshold():
    review = owner._review(SimpleNamespace(plan=planned(RESCUE)))
    assert (review.tiers, review.rescue, review.custom, review.warnings) == (CHOSEN, RESCUE, {}, ())
    rows = [
        (row.scope.max_sats, row.alternatives[0].owners, row.wait and row.wait.roles) for row in review.table
    ]
    assert rows == [(10_000_000, 1, None), (40_000_000, 2, None), (None, 2, ("safe",))]
    lines = screen.plan_lines(review)
    print("\n".join(lines))
    text = " ".join(" ".join(lines).split())
    for words in (
        "0.8 BTC",
        "5 payments",
        "waits 3 days",
        "If safe is lost",
        "only honest devices",
        "seed phrases",
    ):
        assert words in text


@pytest.mark.parametrize(
    ("name", "tiers"),
    [
        ("drawer", CHOSEN),
        ("tiers", Tiers(10_000_000, 10**12, "safe")),
        ("tiers", Tiers(10_000_000, 40_000_000, "home")),
    ],
)
def test_tiers_that_the_phones_own_policy_lacks_do_not_pass_as_ready(name, tiers):
    plan = planned()
    home, _, safe = plan.plan.policies
    texts = (home, ready_policy(with_tiers(READY, tiers)[name], "phone", plan.roster), safe)
    forged = replace(
        plan, plan=structs.replace(plan.plan, policies=texts), profiles=tuple(map(profile_of_text, texts))
    )
    assert "phone" in custom_policies(forged, READY)


def test_an_upgrade_adds_a_rescue_address_and_keeps_the_tiers():
    plain, rescued = planned(), planned(RESCUE)
    for node, old, new in zip(plain.roster.nodes, plain.plan.policies, rescued.plan.policies, strict=True):
        assert upgrade_of(old, node.name, plain.roster, READY, Choices(rescue_to=RESCUE)).text == new
        assert not any(is_outdated(text, node.name, plain.roster, READY) for text in (old, new))


def test_policy_new_writes_the_same_tiers_again_after_a_recovery(tmp_path):
    file = tmp_path / "tiers.yaml"
    words = ["--network", "regtest", "--out", str(file), "--small-up-to", "0.1btc"]
    assert run(["policy", "new", "solo", *words]) == run(["policy", "new", "tiers", *words]) == 2
    assert (
        run(
            ["policy", "new", "tiers", *words, "--offline-above=0.4btc", "--offline=safe", "--rescue", RESCUE]
        )
        == 0
    )
    profile = profile_of_text(file.read_text())
    assert tiers_in(profile) == CHOSEN
    assert replace(profile, name="home").digest == planned(RESCUE).profiles[0].digest


def test_one_amount_changes_alone_and_dropping_the_rescue_draws_a_warning(tmp_path, capsys, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "pass").touch(0o600)
    (tmp_path / "pass").write_text("correct horse")
    home, file = Home.make(tmp_path, planned(RESCUE).plan.policies[0]), tmp_path / "new.yaml"
    where = ["--datadir", str(home.datadir.root)]
    with home.running():
        assert run(["policy", "new", "tiers", "--offline-above=0.2btc", "--out", str(file), *where]) == 0
        assert tiers_in(profile_of_text(file.read_text())) == Tiers(10_000_000, 20_000_000, "safe")
        for text, warns in ((file.read_text(), False), (planned().plan.policies[0], True)):
            file.write_text(text)
            assert run(["policy", "set", str(file), *where]) != 0  # there is no passphrase
            assert ("has no rescue address" in capsys.readouterr().err) == warns


def test_taking_the_offer_leads_on_to_the_phone_and_the_stick(tmp_path):
    with closing(Devices(tmp_path, names=("den",))) as devices:
        at = devices.begin("den", "start", "--listen", f"127.0.0.1:{devices.port}", *QUICK)
        answers = {"called": "den", "How many devices": "", "agree to a payment": "tiers", "a phone": "n"}
        answers |= {"USB stick": str(tmp_path), "go up to": "", "must sign above": "", "Rescue address": ""}
        for question, typed in answers.items():
            at.answer(f"{question}.*: ", typed)
        devices.people["den"].sets_up(at)
        at.see("Step 1 of 12")
        assert (tmp_path / "to-offline.bundle").exists() and "`den`" in at.screen
