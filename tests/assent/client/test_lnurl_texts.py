# tier: quick
"""An LNURL server's description and delivery become plain, bounded text, or the payment is refused."""

import json

import pytest

from assent._client.lightning.lnurl_fetching import read_texts
from cluster.protocol.requests.service.payment_results import PayeeTexts


@pytest.mark.parametrize(
    "action", [None, "", {}, [], False, {"tag": "noop"}, {"tag": "message", "message": None, "url": ""}]
)
def test_an_empty_action_is_none(action):
    assert read_texts("[]", action) is None


@pytest.mark.parametrize(
    ("action", "message", "url"),
    [
        ({"tag": "message", "message": "Thanks! ⚡", "url": None, "iv": None, "more": "1"}, "Thanks! ⚡", ""),
        ({"tag": "message", "message": "謝" * 2_000}, "謝" * 2_000, ""),
        ({"tag": "message", "message": "Hi", "description": "Hi"}, "Hi", ""),
        (
            {"tag": "url", "description": "Your file", "url": "https://a.example/1"},
            "Your file",
            "https://a.example/1",
        ),
        ({"tag": "url", "url": "https://a.example/\x1b[2J"}, "", "https://a.example/\\x1b[2J"),
        ({"tag": "message", "message": "a\r\nb\u202e\ud83d\0"}, "a b\\u202e\\ud83d\\x00", ""),
    ],
    ids=range(6),
)
def test_a_message_or_a_link_is_kept_whole_without_control_characters(action, message, url):
    assert read_texts(None, action) == PayeeTexts("", message, url)


@pytest.mark.parametrize(
    "action",
    [
        {"tag": "aes", "description": "Your code", "ciphertext": "AAAA", "iv": "AAAA"},
        {"tag": "voucher", "message": "4821"},
        {"tag": ["message"], "message": "4821"},
        {"tag": "message", "code": "4821"},
        {"tag": "message", "message": {"code": "4821"}},
        {"tag": "message", "message": "x" * 2_001},
        {"tag": "url", "url": "\0" * 501},
        ["message", "4821"],
    ],
)
def test_what_cannot_be_shown_whole_is_refused(action):
    with pytest.raises(ValueError, match="nothing was paid"):
        read_texts(None, action)


def test_the_description_is_the_first_plain_text_and_is_cut():
    entries = [
        ["image/png;base64", "AAAA"],
        5,
        ["text/plain", 5],
        ["text/plain", "A\nlocker\x07"],
        ["text/plain", "B"],
    ]
    assert read_texts(json.dumps(entries), None) == read_texts(entries, None) == PayeeTexts("A locker\\x07")
    assert read_texts([["text/plain", "x" * 9_000]], None) == PayeeTexts("x" * 638 + "…")


@pytest.mark.parametrize("metadata", [None, "", "text", "{}", "[" * 100_000, "9" * 5_000, {}], ids=range(7))
def test_malformed_metadata_refuses_nothing(metadata):
    assert read_texts(metadata, None) is None
