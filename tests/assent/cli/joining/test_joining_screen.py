"""What an owner sees and types at the meeting, and what a command refuses before it makes anything."""

from __future__ import annotations

import os
from types import SimpleNamespace

import click
import pytest
from worlds.pairings import READY, fresh_invitation, meet, table, three

from assent._device.joining.progress import PROGRESS_VERSION, Progress, keep, kept
from assent.cli.call import Call, PassphraseSource
from assent.cli.commands import run
from assent.cli.joining import commands, pairing, screen
from assent.cli.output import Output
from cluster.errors import PeerError, StateError, UsageError
from cluster.joining.planning import ready_policy
from cluster.storage.datadir import DataDir


class Screen:
    """Takes what is said; answers what is asked, in order."""

    def __init__(self, monkeypatch, *answers):
        self.lines, self.answers = [], list(answers)
        self.output = SimpleNamespace(talk=lambda text="": self.lines.append(text))
        monkeypatch.setattr(click, "prompt", self.asked)
        monkeypatch.setattr(click, "confirm", self.asked)

    def asked(self, question, **_):
        self.lines.append(question)
        return self.answers.pop(0)

    @property
    def text(self) -> str:
        return "\n".join(self.lines)


@pytest.fixture
def met():
    invitation = fresh_invitation()
    seats = three(invitation)
    at = table(invitation, seats[0])
    meet(at, *seats)
    return seats


def test_the_right_words_are_the_yes_however_they_are_typed(met, monkeypatch):
    [(name, words)] = met[0].asked
    for typed in (
        " ".join(words),
        "  ".join(words).upper(),
        ", ".join(words),
        " ".join(word[:4] for word in words),
    ):
        shown = Screen(monkeypatch, typed)
        assert screen.owner_agrees(shown, met[0], READY)
        assert f"only {name} shows" in shown.lines[-1]
        assert " ".join(met[0].own) in shown.text
        assert " ".join(words) not in shown.text


def test_other_words_are_no_yes(met, monkeypatch):
    [(_, words)] = met[0].asked
    for typed in (
        "no",
        "",
        "yes",
        words[0],
        " ".join(reversed(words)),
        " ".join(met[0].own),
        " ".join((*words, words[0])),
    ):
        assert not screen.owner_agrees(Screen(monkeypatch, typed, typed), met[0], READY)
    assert screen.owner_agrees(Screen(monkeypatch, "dry rose", " ".join(words)), met[0], READY), (
        "a slip is forgiven"
    )


def test_who_looks_at_one_screen_only_is_asked_whether_all_are_their_own(monkeypatch):
    """Else an evil first device says that all have one owner, invents the others, and shows the right words itself."""
    for set_up, count in (("solo", 1), ("couple", 2)):
        invitation = fresh_invitation()
        seats = three(invitation)
        meet(table(invitation, seats[0], set_up=set_up), *seats)
        shown = Screen(monkeypatch, *(" ".join(words) for _, words in seats[2].asked))
        assert screen.owner_agrees(shown, seats[2], READY)
        last = shown.lines[-count - 1 :]
        assert ("is not your own, type no" in last[0]) == (set_up == "solo"), (
            "just before the words are typed"
        )


def test_a_policy_of_somebody_elses_is_marked_line_by_line_and_asked_about(met, monkeypatch):
    """It could hold the words that another screen expects, or move the cursor."""
    words = " ".join(met[0].asked[0][1])
    foreign = dict(READY, solo=READY["solo"].replace("pocket-money", "small"))
    text = met[0].read.plan.policies[0]
    assert text == ready_policy(READY["solo"], "home", met[0].read.roster)
    shown = Screen(monkeypatch, True, True, words)
    assert screen.owner_agrees(shown, met[0], foreign)
    for line in text.splitlines():
        assert f"{screen.MARK}{line}" in shown.text
    assert "A policy of its own, as shown above." in shown.text
    assert not screen.owner_agrees(Screen(monkeypatch, False), met[0], foreign), (
        "and a no ends it before any word"
    )


def test_after_three_openings_without_words_it_warns(met, monkeypatch, tmp_path):
    """Who hides the words could try until they fit: each opening is counted before it leaves."""
    datadir = DataDir(tmp_path, "regtest")
    datadir.create()
    shown = Screen(monkeypatch)
    device = SimpleNamespace(datadir=datadir, role="node")
    one = pairing.Pairing(shown, device, None, met[0], Progress(PROGRESS_VERSION, "x", True))
    for count in range(1, 4):
        one._about_to_open()
        assert kept(datadir, "node", Progress).unanswered == count
    assert not shown.lines
    one._about_to_open()
    assert "trying until the words fit" in shown.text


def test_a_line_that_is_down_costs_nothing(met, monkeypatch):
    shown = Screen(monkeypatch)

    def silent(message, patience_s):
        raise PeerError("nobody answers")

    one = pairing.Pairing(shown, None, SimpleNamespace(ask=silent), met[0], Progress(PROGRESS_VERSION))
    one._exchange(), one._exchange()
    assert len(shown.lines) == 1


def test_no_device_is_called_what_no_other_would_take(tmp_path, monkeypatch):
    for name, says in (
        ("dry-rose", "two words that a screen shows"),
        ("My Phone", "a name is"),
        ("x" * 32, "a name is"),
    ):
        Screen(monkeypatch, name)
        with pytest.raises(UsageError, match=says):
            commands.device_name(DataDir(tmp_path, "regtest"), "phone")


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
    call = SimpleNamespace(datadir=tmp_path / "home")
    with pytest.raises(StateError, match="here is coordinator relay already"):
        commands.place_here(call, "regtest")
    assert before == {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}


def test_progress_of_another_version_or_damaged_is_named(tmp_path):
    datadir = DataDir(tmp_path, "regtest")
    datadir.create()
    assert kept(datadir, "node", Progress) is None
    keep(datadir, "node", Progress(PROGRESS_VERSION + 1))
    with pytest.raises(StateError, match="another version"):
        kept(datadir, "node", Progress)
    (datadir.path / "joining").write_bytes(os.urandom(9))
    with pytest.raises(StateError, match="makes no sense"):
        kept(datadir, "node", Progress)


@pytest.mark.parametrize("words", [["start"], ["join"], ["join", "127.0.0.1:1/x"]])
def test_without_a_terminal_nobody_could_compare(words, capfd):
    assert run(words) == 2
    assert "at a terminal" in capfd.readouterr().err


def test_where_only_the_seed_is_missing_nothing_is_made_anew(tmp_path):
    """Its owner would be given another sheet, and take the old one, which holds a share, for worthless."""
    datadir = DataDir(tmp_path, "regtest")
    datadir.create()
    keep(datadir, "node", Progress(PROGRESS_VERSION, on_paper=True))
    datadir.database.write_bytes(b"the records of a wallet")
    secret = tmp_path / "secret"
    secret.write_text("hush")
    secret.chmod(0o600)
    call = Call(Output(as_json=False), tmp_path, None, PassphraseSource(secret))
    with pytest.raises(StateError, match="restore it from its seed phrase"):
        commands.device_here(call, datadir, "node", "phone", 19)
    assert datadir.database.read_bytes() == b"the records of a wallet"
