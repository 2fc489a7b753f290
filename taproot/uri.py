"""Reads the requested amount from a `bitcoin:` URI (BIP 21)."""

from __future__ import annotations

_SCHEME = "bitcoin:"


def asked_sats(text: str) -> int | None:
    """Return the amount in a `bitcoin:` URI in sats, or None if there is none or `text` is not a valid URI."""
    if not text.strip().lower().startswith(_SCHEME):
        return None
    from btclib.exceptions import BTClibException
    from btclib_wallet.bip21 import Bip21

    head, mark, query = text.strip().partition("?")
    # URIs in upper-case QR codes have upper-case parameter names too.
    pairs = [key.lower() + value for key, value in (_split(parameter) for parameter in query.split("&"))]
    try:
        amount = Bip21.parse(head + mark + "&".join(pairs)).amount
    except (BTClibException, ValueError):
        return None
    return None if amount is None else int(amount * 100_000_000)


def _split(pair: str) -> tuple[str, str]:
    key, equals, value = pair.partition("=")
    return key, equals + value
