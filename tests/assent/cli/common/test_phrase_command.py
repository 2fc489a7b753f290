# tier: quick
"""A seed phrase on the command line is refused, and never quoted."""

from itertools import pairwise

import pytest
from worlds.seeded import seed_of

from assent.cli.commands import run

WORDS = list(seed_of("node0").words())
PHRASE = " ".join(WORDS)
NUMBERED = ", ".join(f"{at}.{word[:4]}" for at, word in enumerate(WORDS, 1))

MISTAKES = {
    "check, words": ["backup", "check", "scan.txt", "--words", *WORDS],
    "check, quoted": ["backup", "check", "scan.txt", "--words", PHRASE],
    "check, in place of the file": ["backup", "check", "--words", PHRASE],
    "check, numbered": ["backup", "check", "--words", NUMBERED],
    "check, as the words' file": ["backup", "check", "scan.txt", f"--words-file={PHRASE}"],
    "check, a few words": ["backup", "check", "scan.txt", "--words", *WORDS[:3]],
    "recover, words": ["recover", "--backup", "scan.txt", *WORDS],
    "recover, as the words' file": ["recover", "--backup", "scan.txt", "--words-file", PHRASE],
    "recover, an unknown option": ["recover", "--words", *WORDS],
    "recover, as JSON": ["recover", "--json", PHRASE],
}


@pytest.mark.parametrize("mistake", MISTAKES)
def test_a_phrase_in_the_arguments_is_refused_without_quoting_it(mistake, capsys):
    assert run(MISTAKES[mistake]) == 2
    said = "".join(capsys.readouterr())
    assert "now in your shell's history" in said
    assert not any(" ".join(pair) in said for pair in pairwise(WORDS))
    assert NUMBERED[:12] not in said


def test_a_file_name_of_many_words_is_no_phrase(tmp_path, monkeypatch, last_error):
    monkeypatch.chdir(tmp_path)
    name = "the scan that mother made from the old sheet last winter for you"
    (tmp_path / name).write_text("no codes")
    assert (run(["backup", "check", name, "--words"]), last_error()) == (3, "invalid-backup")
