# tier: quick
"""The `chain` key of config.yaml accepts every documented form, and gives a clear error for others."""

from __future__ import annotations

from pathlib import Path

import pytest
from worlds.settings_files import load_settings

from cluster.io.walletdb.backend_config import CoreBackend, ElectrumBackend, NodeBackend, read_chain
from policy.profile.tree import Fields, ProfileError

CORE = "kind: core, url: 'http://127.0.0.1:8332'"


def read(tmp_path: Path, text: str) -> object:
    file = tmp_path / "config.yaml"
    file.write_text(f"chain: {text}\n")
    return read_chain(Fields(load_settings(file), ("chain",)).get("chain"))


@pytest.mark.parametrize(
    ("text", "means"),
    [
        ("192.168.1.5", (NodeBackend("192.168.1.5"),)),
        ("[a.example:8333, b.example]", (NodeBackend("a.example:8333"), NodeBackend("b.example"))),
        ("{kind: electrum, url: 'ssl://e.example:50002'}", (ElectrumBackend("e.example", 50002, True),)),
        (
            f"{{kind: electrum, url: 'ssl://[::1]:50002', certificate: '{'AB:' * 31}AB'}}",
            (ElectrumBackend("::1", 50002, True, b"\xab" * 32),),
        ),
        (f"{{{CORE}, cookie_file: /c}}", (CoreBackend("http://127.0.0.1:8332", Path("/c")),)),
        (
            f"[a:1, {{{CORE}, password_file: /p}}]",
            (NodeBackend("a:1"), CoreBackend("http://127.0.0.1:8332", None, Path("/p"))),
        ),
    ],
)
def test_each_form_is_read(tmp_path: Path, text: str, means: object) -> None:
    assert read(tmp_path, text) == means


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("'a b'", "HOST:PORT"),
        ("{kind: other, url: 'tcp://a:1'}", "one of electrum, core"),
        ("{kind: electrum, url: 'http://a.example:1'}", "ssl://HOST:PORT"),
        ("{kind: electrum, url: 'ssl://a'}", "ssl://HOST:PORT"),
        ("{kind: electrum, url: 'ssl://a:99999'}", "ssl://HOST:PORT"),
        ("{kind: electrum, url: 'tcp://a:1', certificate: 'ab'}", "64 hex digits"),
        ("{kind: electrum, url: 'tcp://a:1', cookie_file: /c}", "applies only to `kind: core`"),
        (f"{{{CORE}}}", "cookie_file"),
        (f"{{{CORE}, cookie_file: c}}", "absolute"),
        ("{kind: core, url: 'http://u:p@127.0.0.1:8332', cookie_file: /c}", "http://127.0.0.1:8332"),
        ("{kind: core, url: 'http://node.example:8332', cookie_file: /c}", "expose the RPC password"),
    ],
)
def test_others_are_refused_with_the_reason(tmp_path: Path, text: str, says: str) -> None:
    with pytest.raises(ProfileError, match=says):
        read(tmp_path, text)
