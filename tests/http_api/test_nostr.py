"""Nostr's events and ciphers, against rust-nostr."""

from __future__ import annotations

import json
import subprocess
from base64 import b64decode, b64encode

import msgspec
import pytest
from worlds.btcd import peers
from worlds.lightning_apps import missing

from assent.http.nwc import nostr
from assent.http.nwc.nostr import Conversation, NostrEvent
from curve import SecretScalar

THEIRS = b"\2" * 32
KEYS = Conversation(SecretScalar.from_bytes(b"\1" * 32), SecretScalar.from_bytes(THEIRS).point().xonly())

_RUST_NOSTR = """
import json, sys, nostr_sdk as sdk
secret, cases = json.load(sys.stdin)
keys = sdk.Keys.parse(secret)
for signed, nip44, nip04 in cases:
    event = sdk.Event.from_json(signed)
    pair, text = (keys.secret_key(), event.author()), event.content()
    assert event.verify() and sdk.nip44_decrypt(*pair, nip44) == sdk.nip04_decrypt(*pair, nip04) == text
    own = sdk.EventBuilder(sdk.Kind(23194), text).finalize(keys).as_json()
    print(json.dumps([own, sdk.nip44_encrypt(*pair, text, sdk.Nip44Version.V2), sdk.nip04_encrypt(*pair, text)]))
"""


@pytest.mark.skipif(bool(missing()), reason=missing())
def test_rust_nostr_agrees_on_ids_signatures_and_both_ciphers() -> None:
    sizes = [1, 65_408, *(2**power + more for power in range(4, 16) for more in (-1, 0, 1))]
    texts = ["".join(map(chr, range(256))) + "\u2028\U0001f375", *("a" * size for size in sizes)]
    cases = [
        [
            msgspec.json.encode(KEYS.sign(23195, 1, text, ["t", text])).decode(),
            *(KEYS.encrypt(text.encode(), is_nip44=is_nip44) for is_nip44 in (True, False)),
        ]
        for text in texts
    ]
    command = [peers() / "apps/bin/python", "-I", "-c", _RUST_NOSTR]
    lines = subprocess.check_output(command, input=json.dumps([THEIRS.hex(), cases]), text=True).splitlines()
    for text, (signed, nip44, nip04) in zip(texts, map(json.loads, lines), strict=True):
        assert msgspec.json.decode(signed, type=NostrEvent).is_signed_by(KEYS.theirs)
        assert (KEYS.decrypt(nip44), KEYS.decrypt(nip04)) == ((text.encode(), True), (text.encode(), False))


def test_nip44_refuses_any_changed_or_missing_byte() -> None:
    data = b64decode(KEYS.encrypt(b"text", is_nip44=True))
    for at in range(len(data)):
        for changed in (data[:at], data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]):
            with pytest.raises(ValueError, match="NIP-44"):
                KEYS.decrypt(b64encode(changed).decode())


@pytest.mark.parametrize("padded", [b"", bytes(34), b"\0\1a", b"\0\x21" + bytes(32), b"\0\1" + bytes(64)])
def test_nip44_refuses_wrong_padding(padded: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(nostr, "_padded", bytes)
        content = KEYS.encrypt(padded, is_nip44=True)
    with pytest.raises(ValueError, match="NIP-44"):
        KEYS.decrypt(content)


@pytest.mark.parametrize(
    "content", ["?iv=", "é", "#", "?iv={0}", "AAAA?iv={0}", "{0}?iv={0}", "{0}?iv={0}?iv="]
)
def test_malformed_content_is_refused(content: str) -> None:
    with pytest.raises(ValueError, match=r"."):
        KEYS.decrypt(content.format(b64encode(bytes(16)).decode()))


@pytest.mark.parametrize(
    "change",
    [
        {"id": "A" * 64},
        {"id": "a" * 64 + "\n"},
        {"sig": ""},
        {"kind": True},
        {"created_at": 1.0},
        {"tags": [[1]]},
    ],
)
def test_an_event_has_one_form(change: dict[str, object]) -> None:
    with pytest.raises(msgspec.ValidationError):
        msgspec.convert(msgspec.to_builtins(KEYS.sign(1, 1, "")) | change, NostrEvent)
