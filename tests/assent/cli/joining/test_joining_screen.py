"""What an owner sees and types during a pairing, and what a command refuses before it creates anything."""

from __future__ import annotations

import os
from types import SimpleNamespace

import click
import pytest
from msgspec.structs import replace
from worlds.pairings import READY, computer, fresh_invitation, meet, seat, table, three, treasurer
from worlds.started import RESCUE

from assent._device.directory.setup_progress import PROGRESS_VERSION, Progress, load_progress, store_progress
from assent._device.joining import prepare
from assent._device.joining.owner import compare_codes
from assent._device.joining.wallet_options import WalletOptions
from assent._device.policies.rescue_address import parse_rescue
from assent.cli.commands import run
from assent.cli.joining import screen
from assent.cli.joining.terminal_owner import TerminalOwner
from cluster.errors import StateError, UsageError
from cluster.features.pairing.protocol.admission.invitation import MemberInvitation
from cluster.features.pairing.protocol.pairing import Pairing
from cluster.features.pairing.protocol.planning import ready_policy
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.codec import decode
from cluster.protocol.roster.roster import Roster


class Screen:
    """A terminal that records its output and gives prepared answers, in order."""

    def __init__(self, monkeypatch, *answers, verbose=False):
        self.lines, self.answers = [], list(answers)
        output = SimpleNamespace(talk=lambda text="", level=None: self.lines.append(text), verbose=verbose)
        monkeypatch.setattr(click, "prompt", self.asked)
        monkeypatch.setattr(click, "confirm", self.asked)
        monkeypatch.setattr(click, "echo", lambda text, **_: self.lines.append(text))
        terminal = SimpleNamespace(isatty=lambda: True)
        monkeypatch.setattr(
            "assent.cli.joining.terminal_owner.sys", SimpleNamespace(stdin=terminal, stderr=terminal)
        )
        self.owner = TerminalOwner(SimpleNamespace(output=output))

    def asked(self, question, **_):
        self.lines.append(question)
        return self.answers.pop(0)

    def approves(self, participant) -> bool:
        """Run the comparison for a participant, and return True if it ends in an approval."""
        participant.yes, participant.refuses = b"", False
        pairing = Pairing(participant, Progress(PROGRESS_VERSION))
        compare_codes(pairing, pairing.step().action, self.owner)
        assert pairing.is_rejected == (pairing.progress.agreed is None)
        return not pairing.is_rejected

    @property
    def text(self) -> str:
        return "\n".join(self.lines)


@pytest.fixture
def met():
    invitation = fresh_invitation()
    seats = three(invitation)
    meet(table(invitation, seats[0]), *seats)
    return seats


def codes_for(participant) -> list[str]:
    return [" ".join(words) for _, words in participant.asked]


def test_the_right_code_approves_however_it_is_typed(met, monkeypatch):
    [(_, first), (name, words)] = met[0].asked
    for typed in (
        " ".join(words),
        "  ".join(words).upper(),
        ", ".join(words),
        " ".join(word[:4] for word in words),
    ):
        shown = Screen(monkeypatch, " ".join(first), typed)
        assert shown.approves(met[0])
        assert f"shown on {name}" in shown.lines[-1]
        assert " ".join(met[0].own) in shown.text
        assert " ".join(words) not in shown.text


def test_any_other_code_rejects(met, monkeypatch):
    [(_, words), _] = met[0].asked
    wrong = (words[:1], reversed(words), met[0].own, (*words, words[0]))
    for typed in ("no", "", "yes", *map(" ".join, wrong)):
        assert not Screen(monkeypatch, typed, typed).approves(met[0])
    assert Screen(monkeypatch, "dry rose", *codes_for(met[0])).approves(met[0]), "one typo is forgiven"


def test_the_code_of_the_first_device_alone_approves_nothing(met, monkeypatch):
    """A malicious first device invents the others, and shows the right code itself."""
    of_home, _ = codes_for(met[2])
    assert not Screen(monkeypatch, of_home, of_home, of_home).approves(met[2])


def test_a_custom_policy_is_marked_line_by_line_and_asked_about(met, monkeypatch):
    """It could contain the code that another device expects, or move the cursor."""
    other = dict(READY, solo=READY["solo"].replace("pocket-money", "small"))
    monkeypatch.setattr("assent._device.joining.owner.built_in_policy_texts", lambda: other)
    text = met[0].read.plan.policies[0]
    assert text == ready_policy(READY["solo"], "home", met[0].read.roster)
    shown = Screen(monkeypatch, True, True, *codes_for(met[0]), verbose=True)
    assert shown.approves(met[0])
    for line in text.splitlines():
        assert f"{screen.MARK}{line}" in shown.text
    summary = shown.text.partition("Wallet savings")[2]
    assert ["any", "amount", "anyone", "nobody"] in [line.split() for line in summary.splitlines()]
    assert "friends" not in summary, "no text of a custom policy appears unmarked"
    assert not Screen(monkeypatch, False).approves(met[0]), (
        "declining it rejects before any code is asked for"
    )


def test_the_table_says_that_a_phone_always_asks(monkeypatch):
    invitation = fresh_invitation()
    seats = [seat(invitation, "home"), seat(invitation, "phone"), computer(invitation, "spare")]
    meet(table(invitation, seats[0]), *seats)
    for participant in (seats[0], seats[2]):
        shown = Screen(monkeypatch, *codes_for(participant))
        shown.approves(participant)
        text = " ".join(shown.text.split())
        assert "nobody" not in text and "the owner, on 1 of" in text
        assert "asks its owner about every payment: phone." in text


def test_the_summary_is_a_table_with_the_way_to_the_full_policies(monkeypatch):
    invitation = fresh_invitation()
    met = [seat(invitation, "home"), computer(invitation, "offline"), computer(invitation, "phone")]
    meet(table(invitation, met[0]), *met)
    shown = Screen(monkeypatch, *codes_for(met[0]))
    shown.approves(met[0])
    assert (
        """
  Up to                             To                  Who must approve
  --------------------------------  ------------------  ------------------------
  0.002 BTC (200,000 sat) each      anyone              nobody
  0.01 BTC (1,000,000 sat) per 24h
  --------------------------------  ------------------  ------------------------
  0.1 BTC (10,000,000 sat) each     list "friends"      nobody
  1 BTC (100,000,000 sat) per 7d    or this wallet
  --------------------------------  ------------------  ------------------------
  any amount                        anyone              the owner, on 2 of home,
                                                        offline, phone
"""
        in shown.text
    )
    assert "only half of each budget is paid without approval" in " ".join(shown.text.split())
    assert "Full policy of home, offline: `assent pages solo.yaml`" in shown.text
    assert "Full policy of phone: `assent pages drawer.yaml`" in shown.text
    verbose = Screen(monkeypatch, *codes_for(met[0]), verbose=True)
    verbose.approves(met[0])
    assert "  home:" in verbose.text.splitlines()
    assert "  home:" not in shown.text.splitlines()


@pytest.mark.parametrize("set_up", ["solo", "couple", "shop", "company"])
def test_the_summary_fits_80_columns_with_the_longest_names(set_up, monkeypatch):
    invitation = fresh_invitation()
    seats = [seat(invitation, letter * 31) for letter in "xyz"]
    seats += [treasurer(invitation, letter * 31) for letter in ("vw" if set_up == "company" else "")]
    meet(table(invitation, seats[0], people=len(seats) - 3, set_up=set_up), *seats)
    shown = Screen(monkeypatch, *codes_for(seats[0]))
    assert shown.approves(seats[0])
    assert max(map(len, shown.text.splitlines())) <= 80


def test_no_device_gets_a_name_that_the_others_would_reject(tmp_path, monkeypatch):
    for name, code in (
        ("dry-rose", "name-like-code"),
        ("My Phone", "invalid-name"),
        ("x" * 32, "invalid-name"),
    ):
        with pytest.raises(UsageError) as caught:
            prepare.device_name(DataDir(tmp_path, "regtest"), Screen(monkeypatch, name).owner, "phone")
        assert caught.value.code == code


def test_where_somebody_lives_nothing_is_changed(tmp_path, capfd):
    """Release 1 may have a coordinator of its own just where this device's would go."""
    secret = tmp_path / "secret"
    secret.write_text("hush")
    secret.chmod(0o600)
    typed = [
        "--passphrase-file",
        str(secret),
        "--kdf-memory",
        "19",
        "--datadir",
        str(tmp_path / "home" / "coordinator"),
    ]
    assert (
        run(["init", "--role", "coordinator", "--name", "relay", "--listen", "tcp://127.0.0.1:7711", *typed])
        == 0
    )
    before = {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}
    with pytest.raises(StateError, match="coordinator relay") as caught:
        prepare.setup_datadir(tmp_path / "home", "regtest")
    assert caught.value.code == "datadir-exists"
    assert before == {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}


def test_progress_of_another_version_or_damaged_is_named(tmp_path):
    datadir = DataDir(tmp_path, "regtest")
    datadir.create()
    assert load_progress(datadir, "node", Progress) is None
    store_progress(datadir, "node", Progress(PROGRESS_VERSION + 1))
    with pytest.raises(StateError) as caught:
        load_progress(datadir, "node", Progress)
    assert caught.value.code == "progress-version"
    (datadir.path / "joining").write_bytes(os.urandom(9))
    with pytest.raises(StateError) as caught:
        load_progress(datadir, "node", Progress)
    assert caught.value.code == "malformed-progress"


@pytest.mark.parametrize("words", [["start"], ["join"], ["join", "127.0.0.1:1/x"]])
def test_without_a_terminal_nobody_could_compare(words, last_error):
    assert run(words) == 2
    assert last_error() == "no-terminal"


def test_where_only_the_seed_is_missing_nothing_is_created(tmp_path):
    """Otherwise its owner would get a new seed phrase and discard the old one, which holds a share."""
    datadir = DataDir(tmp_path, "regtest")
    datadir.create()
    store_progress(datadir, "node", Progress(PROGRESS_VERSION, on_paper=True))
    datadir.database.write_bytes(b"the records of a wallet")
    with pytest.raises(StateError) as caught:
        prepare.open_device(datadir, None, "node", "phone", 19)
    assert caught.value.code == "seed-missing"
    assert datadir.database.read_bytes() == b"the records of a wallet"


def summaries(monkeypatch, set_up, nodes=3, threshold=2, treasurers=0, rescue="") -> list[str]:
    """Return what each device shows above its codes, without line breaks."""
    invitation = fresh_invitation()
    seats = [seat(invitation, name) for name in ("ann", "bob", "spare", "desk", "office")[:nodes]]
    seats += [treasurer(invitation, name) for name in ("tara", "theo", "tess")[:treasurers]]
    meet(table(invitation, seats[0], nodes, treasurers, set_up, threshold, rescue), *seats)
    texts = []
    for one in (seats[0], seats[-1]):
        shown = Screen(monkeypatch, *codes_for(one))
        assert shown.approves(one)
        texts.append(" ".join(shown.text.partition("on every screen")[0].split()))
    return texts


@pytest.mark.parametrize(
    ("set_up", "counts", "words"),
    [
        ("solo", (3, 2, 0), ["any two devices"]),
        (
            "couple",
            (3, 2, 0),
            ["any two devices", "One partner with the spare can take all", "only after 3d"],
        ),
        ("company", (5, 3, 3), ["any three nodes", "bind only honest nodes"]),
        ("shop", (3, 2, 0), ["any two devices", "The till is added later, and never counts"]),
    ],
)
def test_a_ready_set_up_shows_its_true_threshold_and_rescue_address_and_no_warning(
    set_up, counts, words, monkeypatch
):
    for text in summaries(monkeypatch, set_up, *counts, RESCUE):
        assert all(part in text for part in (*words, RESCUE))
        assert "Warning" not in text


def test_a_wallet_that_one_loss_would_lock_is_warned_of(monkeypatch):
    for text in summaries(monkeypatch, "couple", 2, 2, rescue=RESCUE):
        assert all(part in text for part in ("both devices", "any one of ann, bob locks", "2-of-2"))
        assert "can take all" not in text
    for text in summaries(monkeypatch, "company", 3, 2, 2):
        assert all(
            part in text for part in ("any one of tara, theo locks", "Three treasurers", "no rescue address")
        )


def test_a_rescue_address_that_only_one_policy_has_makes_that_policy_custom(monkeypatch):
    invitation = fresh_invitation()
    seats = three(invitation)
    server = table(invitation, seats[0])
    make = server.make

    def hiding(*devices):
        plan = make(*devices)
        first = ready_policy(READY["solo"], "home", decode(plan.roster, Roster), RESCUE)
        return replace(plan, policies=(first, *plan.policies[1:]))

    server.make = hiding
    meet(server, *seats)
    shown = Screen(monkeypatch, False)
    assert not shown.approves(seats[2])
    assert f"{screen.MARK}  in rescue (which can take everything):\n{screen.MARK}    {RESCUE}" in shown.text


@pytest.mark.parametrize(
    "typed", ["bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4", RESCUE[:-1] + "q", "bcrt1pfeesnyr2tx"]
)
def test_an_unusable_rescue_address_is_refused_before_anything_is_made(typed, monkeypatch):
    with pytest.raises(UsageError) as caught:
        WalletOptions(rescue_to=typed).check("regtest")
    assert caught.value.code == "invalid-rescue-address"
    owner = Screen(monkeypatch, typed, f"bitcoin:{RESCUE.upper()}").owner
    assert owner.rescue_address(lambda text: parse_rescue(text, "regtest")) == RESCUE


def test_only_a_new_wallet_takes_an_address_for_its_second_coordinator(last_error):
    invitation = MemberInvitation(fresh_invitation(), bytes(32))
    assert run(["join", str(invitation), "--listen", "127.0.0.1:7811"]) == 2
    assert last_error() == "conflicting-options"
