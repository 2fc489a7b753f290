# tier: all
"""Commands on a terminal: they prompt without echo, allow a passphrase to be retyped, and can be interrupted."""

from __future__ import annotations

import os
import pty
import select
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

import pytest
from e2e.terminals import await_raw
from mnemonic import Mnemonic
from worlds.waiting import PATIENCE_S

from assent.cli.commands import run
from assent.cli.common.output import words_table
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed

INIT = ["init", "--role", "node", "--name", "home", "--datadir", "home", "--kdf-memory", "19"]
POLICY = ["policy", "set", str(Path(__file__).parents[4] / "configs" / "home.yaml"), "--datadir", "home"]


SHELL = ["/bin/sh", "-c", '"$@"; echo "ended: $?"; read -r line; echo "the shell read: $line"', "sh"]
"""A shell that runs the command and then reads any input that it left unread."""


def converse(
    home: Path, arguments: list[str], answers: list[tuple[str, str]], shell: Sequence[str] = ()
) -> tuple[int, str]:
    """Run a command on a pseudo-terminal, answering each prompt as it appears. Return the exit code and the output."""
    command = [*shell, sys.executable, "-c", "from assent.__main__ import main; main()", *arguments]
    pid, terminal = pty.fork()
    if pid == 0:
        # Start it as an interactive shell would: a background job inherits an ignored SIGINT.
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        os.chdir(home)
        os.execv(command[0], command)
    shown, heard, end = b"", 0, time.monotonic() + PATIENCE_S
    while time.monotonic() < end:
        if not select.select([terminal], [], [], 1)[0]:
            continue
        try:
            piece = os.read(terminal, 4096)
        except OSError:
            break
        if not piece:
            break
        shown += piece
        if answers and answers[0][0].encode() in shown[heard:]:
            heard = len(shown)
            time.sleep(0.05)  # the prompt is written before echo is turned off
            if answers[0][1] == " ":
                await_raw(terminal)
            os.write(terminal, answers.pop(0)[1].encode())
    os.close(terminal)
    status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    assert not answers, shown.decode()
    return status, shown.decode()


def test_a_person_sets_up_a_node(tmp_path: Path) -> None:
    code, shown = converse(
        tmp_path,
        INIT,
        [
            ("New passphrase", "hush one\n"),
            ("Repeat", "hush two\n"),
            ("New passphrase", "hush one\n"),
            ("Repeat", "hush one\n"),
            ("Press any key", " "),
        ],
    )
    assert code == 0, shown
    assert "do not match" in shown
    assert "hush" not in shown
    code, shown = converse(tmp_path, POLICY, [("Passphrase", "wrong\n"), ("Passphrase", "hush one\n")])
    assert code == 0, shown
    assert "wrong passphrase" in shown
    assert "try again in 1 s" in shown
    code, shown = converse(
        tmp_path, POLICY, [("Passphrase", "a\n"), ("Passphrase", "b\n"), ("Passphrase", "c\n")]
    )
    assert code == 7
    code, shown = converse(tmp_path, POLICY, [("Passphrase", "\x03")])
    assert code == 130
    assert "Traceback" not in shown


def test_an_interrupted_init_leaves_nothing(tmp_path: Path) -> None:
    code, shown = converse(tmp_path, INIT, [("New passphrase", "\x03")])
    assert code == 130
    assert "interrupted" in shown
    assert list(tmp_path.iterdir()) == []


def test_the_words_of_a_new_device_go_into_no_file(tmp_path: Path) -> None:
    """People add `2>log` when something fails, and anybody might read that file."""
    log = ["/bin/sh", "-c", '"$@" 2>log; echo "ended: $?"', "sh"]
    _, shown = converse(tmp_path, ["start", "--datadir", "home"], [("ended: ", "")], log)
    assert "ended: 2" in shown
    assert "must not reach a file" in (tmp_path / "log").read_text()


CLEARED = "\x1b[H\x1b[2J\x1b[3J"


def test_the_words_are_gone_from_the_screen_after_the_key_press_and_not_before(tmp_path: Path) -> None:
    typed = [("New passphrase", "hush\n"), ("Repeat", "hush\n\n \n")]
    typed += [("will be cleared...", " ")]  # input typed before the prompt is discarded
    code, shown = converse(tmp_path, INIT, typed)
    assert code == 0, shown
    before, after = shown.split(CLEARED)
    words = unseal_seed(DataDir(tmp_path / "home", "regtest"), b"hush").words()
    assert all(f"{at}. {word}" in before for at, word in enumerate(words, 1))
    assert "Press any key" in before
    assert not any(f". {word}" in after for word in words)
    assert "If you did not write them down" in after


@pytest.fixture
def lost(tmp_path: Path) -> tuple[Path, tuple[str, ...]]:
    """Create a coordinator with a roster, and return its seed phrase."""
    (tmp_path / "pass").write_text("hush")
    (tmp_path / "pass").chmod(0o600)
    for role, *more in (("coordinator", "--listen", "tcp://127.0.0.1:9"), ("node",), ("client",)):
        place = ["--name", role, "--datadir", str(tmp_path / role), "--kdf-memory", "19"]
        words = ["--passphrase-file", str(tmp_path / "pass")]
        assert run(["init", "--role", role, *more, *place, *words]) == 0
    parts = [str(path) for path in sorted(tmp_path.glob("*/regtest/public.json"))]
    assert run(["roster", "build", "--out", str(tmp_path / "roster.json"), *parts]) == 0
    return tmp_path, unseal_seed(DataDir(tmp_path / "coordinator", "regtest"), b"hush").words()


RECOVER = ["recover", "--role", "coordinator", "--name", "coordinator", "--roster", "roster.json", "--yes"]
RECOVER += ["--datadir", "new", "--kdf-memory", "19", "--passphrase-file", "pass"]


def rows(words: Sequence[str]) -> list[str]:
    return [" ".join(words[at : at + 4]) for at in range(0, 24, 4)]


def came_back(home: Path, words: Sequence[str], ended: tuple[int, str], *, seen: bool = False) -> None:
    """Check that the seed is the same, and that no word of it reached the shell or was shown unasked."""
    code, shown = ended
    assert code == 0, shown
    assert "ended: 0" in shown
    assert "the shell read: next" in shown
    assert unseal_seed(DataDir(home / "new", "regtest"), b"hush").words() == tuple(words)
    left = shown.rpartition(CLEARED)[2]
    assert (CLEARED in shown) is seen
    assert not [row for row in rows(words) if row in left]


def test_words_are_typed_row_by_row_as_they_stand_on_the_seed_phrase(
    lost: tuple[Path, tuple[str, ...]],
) -> None:
    home, words = lost
    typed = [(f"Word {1 + 4 * at} of 24", f"{row}\n") for at, row in enumerate(rows(words))]
    came_back(home, words, converse(home, RECOVER, [*typed, ("ended", "next\n")], SHELL))


def test_words_are_pasted_and_what_hangs_on_them_is_forgotten(lost: tuple[Path, tuple[str, ...]]) -> None:
    home, words = lost
    pasted = f"\n{words_table(words)}\n\n{words[0]} {words[1]}\n"
    came_back(home, words, converse(home, RECOVER, [("Word 1 of 24", pasted), ("ended", "next\n")], SHELL))


def test_a_wrong_word_is_asked_again_and_a_misread_one_is_put_right(
    lost: tuple[Path, tuple[str, ...]],
) -> None:
    home, words = lost
    english = Mnemonic("english")  # one wrong word in 256 fits the checksum
    other = next(
        one for one in english.wordlist if not english.check(" ".join((*words[:4], one, *words[5:])))
    )
    typed = [
        ("Word 1 of 24", f"{words[0][:4]} {words[1].upper()} abandom {words[3]}\n"),
        ("Word 3 of 24", f"{words[2]}\n"),
        ("Word 4 of 24", "?\n"),  # input is echoed from here on
        ("Word 4 of 24", f"  {words[3]}  \n"),
        ("Word 5 of 24", f"{other} {' '.join(words[5:])}\n"),
    ]
    _, shown = converse(
        home, RECOVER, [*typed, ("Position and correct", "\x04"), ("ended: 130", "\n")], SHELL
    )
    assert "word 3 of the seed phrase is not on the" in shown
    assert not (home / "new").exists()
    mended = [*typed, ("Position and correct word", f"5 {words[4]}\n"), ("ended", "next\n")]
    came_back(home, words, converse(home, RECOVER, mended, SHELL), seen=True)


def test_words_come_from_a_pipe_where_there_is_no_terminal(lost: tuple[Path, tuple[str, ...]]) -> None:
    home, words = lost
    command = [sys.executable, "-c", "from assent.__main__ import main; main()", *RECOVER]

    def piped(text: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            command, cwd=home, input=text, text=True, capture_output=True, start_new_session=True, check=False
        )

    assert piped("").returncode == 130
    assert piped(" ".join(words[:23])).returncode == 2
    done = piped("\n" + "\n".join(rows(words)))
    assert done.returncode == 0, done.stderr
    assert unseal_seed(DataDir(home / "new", "regtest"), b"hush").words() == words


def test_who_pipes_a_file_is_still_asked_at_the_terminal(lost: tuple[Path, tuple[str, ...]]) -> None:
    home, _ = lost
    accept = ["roster", "accept", "-", "--datadir", "coordinator"]
    for answer, ended in (("no\n", 3), ("y\n", 0)):
        asked = [("Do all parties see this same fingerprint?", answer)]
        code, shown = converse(home, accept, asked, ["/bin/sh", "-c", 'cat roster.json | "$@"', "sh"])
        assert code == ended, shown
