# tier: quick
"""A seed phrase is read from a file in any common encoding and layout, and from standard input."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from assent.cli.common.output import words_table
from assent.cli.common.seed_phrase import read_words
from cluster.protocol.keys.seed import Seed

SEED = Seed(bytes(range(32)))
TEXTS = {
    "a row": " ".join(SEED.words()),
    "the sheet": words_table(SEED.words()),
    "a column": "\r\n".join(SEED.words()),
}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("text", TEXTS)
def test_the_words_are_read_as_they_were_saved(text: str, encoding: str, tmp_path: Path) -> None:
    file = tmp_path / "words"
    file.write_bytes(f"{TEXTS[text]}\n".encode(encoding))
    file.chmod(0o600)
    assert read_words(file).words() == SEED.words()


def test_the_words_may_come_through_a_pipe() -> None:
    kept, (reader, writer) = os.dup(0), os.pipe()
    try:
        os.write(writer, TEXTS["the sheet"].encode())
        os.close(writer)
        os.dup2(reader, 0)
        assert read_words(Path("-")).words() == SEED.words()
    finally:
        os.dup2(kept, 0)
        os.close(kept)
        os.close(reader)
