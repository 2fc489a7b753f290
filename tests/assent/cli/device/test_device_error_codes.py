# tier: quick
"""`assent init` and `assent recover` reject bad options with a stable code, before they ask for any secret."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from assent.cli.commands import run


@pytest.mark.parametrize(
    ("command", "code"),
    [
        ("init --role node --name Home", "invalid-name"),
        ("init --role coordinator --name relay", "missing-option"),
        ("init --role client --name c --bind tcp://127.0.0.1:1", "conflicting-options"),
        ("init --role node --name c --quorum-role a --quorum-role b", "invalid-roles"),
        ("init --role node --name c --anchor a/b", "invalid-anchor-path"),
        ("init --role node --name c --kdf-memory 18", "kdf-memory-out-of-range"),
        ("recover --backup b --name c --roster r", "conflicting-options"),
        ("recover --backup b --name c --bind tcp://127.0.0.1:1", "conflicting-options"),
        ("recover --from-store s --store-id a/b", "invalid-store-id"),
        ("recover --role coordinator --name c", "missing-option"),
        ("recover --role coordinator --name c --roster r --next-change 1", "conflicting-options"),
        ("recover --role client --name c", "missing-option"),
        ("recover --role client --name c --roster r --anchor /a", "conflicting-options"),
        ("recover --role person --name c --backup b", "conflicting-options"),
    ],
)
def test_bad_options_have_a_code_and_leave_nothing(
    tmp_path: Path, last_error: Callable[[], str], command: str, code: str
) -> None:
    assert run([*command.split(), "--datadir", str(tmp_path / "new")]) == 2
    assert last_error() == code
    assert list(tmp_path.iterdir()) == []
