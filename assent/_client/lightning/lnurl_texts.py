"""Reads an LNURL server's description (LUD-06) and its action on success (LUD-09) as plain, bounded text."""

from __future__ import annotations

import json
from contextlib import suppress

from cluster.errors import one_line
from cluster.protocol.messages.types import MAX_PAYEE_CHARS
from cluster.protocol.requests.payment_results import PayeeTexts

__all__ = ["read_texts"]

_MAX_DESCRIPTION_CHARS = 639
"""As many as an invoice's own description can have."""

_ADVICE = "nothing was paid, so ask the payee for another way to pay"


def read_texts(metadata: object, action: object) -> PayeeTexts | None:
    """Return the texts, or None without any. Raise ValueError if the action could not be shown whole once paid."""
    texts = PayeeTexts(_description(metadata), *_success(action))
    return None if texts == PayeeTexts() else texts


def _description(metadata: object) -> str:
    """Return the first plain text. Malformed metadata loses the payer nothing, so it is no reason to refuse."""
    entries = metadata  # some servers leave out the second encoding
    with suppress(ValueError, RecursionError):
        entries = json.loads(metadata, strict=False) if isinstance(metadata, str) else metadata
    for entry in entries if isinstance(entries, list) else ():
        match entry:
            case ["text/plain", str(text), *_]:
                line = _plain(text)
                return (
                    line if len(line) <= _MAX_DESCRIPTION_CHARS else line[: _MAX_DESCRIPTION_CHARS - 1] + "…"
                )
    return ""


def _success(action: object) -> tuple[str, str]:
    """Return an action's message and link. Servers write "no action" as null, or as an object with empty fields."""
    if not action:
        return "", ""
    if not isinstance(action, dict):
        raise _cannot_show()
    given = {name: value for name, value in action.items() if value}
    kind = given.pop("tag", None)
    if not given and kind != "aes":
        return "", ""
    message, caption, url = parts = [given.get(name, "") for name in ("message", "description", "url")]
    if kind not in ("message", "url") or not any(parts) or not all(isinstance(part, str) for part in parts):
        raise _cannot_show()
    message = _plain(message if caption == message else f"{message} {caption}")
    url = _plain(url)
    if (length := max(len(message), len(url))) > MAX_PAYEE_CHARS:  # a cut could lose what was bought
        raise ValueError(
            f"its message or link for the buyer has {length:,} characters, and {MAX_PAYEE_CHARS:,} fit; {_ADVICE}"
        )
    return message, url


def _cannot_show() -> ValueError:
    return ValueError(f"it delivers in a form (successAction) other than a plain message or link; {_ADVICE}")


def _plain(text: str) -> str:
    return one_line(" ".join(text.split()))
