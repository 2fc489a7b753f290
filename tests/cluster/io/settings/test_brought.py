"""Wrapping that other programs add to a text file is removed, and the text itself is unchanged."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from worlds.codes import has_code

from cluster.errors import StateError
from cluster.io.settings.user_files import STANDARD_INPUT, read_user_file, unwrapped

TEXT = "schema: 1\r\n# grüße > all\nname: 'home'\n"
MAIL = "> schema: 1\r\n>\n> # grüße > all\n>   name: 'home'\n"
ANSWERED = "".join(f">{line}" for line in MAIL.splitlines(keepends=True))
INSIDE = "schema: 1\r\n\n# grüße > all\n  name: 'home'\n"


@pytest.mark.parametrize(
    ("saved", "text"),
    [
        (TEXT.encode(), TEXT),
        (TEXT.encode("utf-8-sig"), TEXT),
        (MAIL.encode(), INSIDE),
        (ANSWERED.encode(), INSIDE),
        (b"```json\n{}\n```\n", "{}\n"),
        (b"> ```\n> a\n> ```\n", "a\n"),
        (b"```yaml\n# as `own`, or ``\na: 1\n```", "# as `own`, or ``\na: 1\n"),
        (b"a\n```\nb\n```\n", "a\n```\nb\n```\n"),
        (b' "cHNidP8="\r\n', "cHNidP8="),
        ("“cHNidP8=”".encode(), "cHNidP8="),
        (b'"a": "b"\n', '"a": "b"\n'),
        (b"> a\nb > c\n", "> a\nb > c\n"),
        (b"", ""),
        (b">", ""),
        (b'"', '"'),
    ],
    ids=str,
)  # fmt: skip
def test_a_text_is_unwrapped(saved: bytes, text: str, tmp_path: Path) -> None:
    assert unwrapped(saved, "file") == text.encode()
    assert unwrapped(text.encode(), "file") == text.encode()
    (tmp_path / "file").write_bytes(saved)
    assert read_user_file(tmp_path / "file", max_bytes=1_000) == text.encode()


@pytest.mark.parametrize("data", [b"psbt\xff\x01\x00", b"name: h\xf6me\n", b"\x02\0\0\0\xef\xbb\xbf"])
def test_what_is_no_text_stays_as_it_is(data: bytes) -> None:
    assert unwrapped(data, "file") == data


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be"])
def test_utf_16_is_named_and_not_guessed_at(encoding):
    with pytest.raises(StateError, match=r"^file: is not UTF-8 text; save it as UTF-8"):
        unwrapped(TEXT.encode(encoding), "file")


def test_a_dash_is_standard_input() -> None:
    kept = os.dup(0)
    try:
        for size, fits in ((100, True), (101, False)):
            reader, writer = os.pipe()
            os.write(writer, b"x" * size)
            os.close(writer)
            os.dup2(reader, 0)
            os.close(reader)
            if fits:
                assert read_user_file(STANDARD_INPUT, max_bytes=100) == b"x" * size
            else:
                with pytest.raises(StateError, check=has_code("file-too-large")):
                    read_user_file(STANDARD_INPUT, max_bytes=100)
    finally:
        os.dup2(kept, 0)
        os.close(kept)
