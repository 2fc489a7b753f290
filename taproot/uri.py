"""What a `bitcoin:` URI asks for (BIP 21) beside its address."""

from __future__ import annotations

_SCHEME = "bitcoin:"


def asked_sats(text: str) -> int | None:
    """The amount in a URI, in sat; None where it has none, or the text is no URI."""
    if not text.strip().lower().startswith(_SCHEME):
        return None
    from btclib.exceptions import BTClibException
    from btclib_wallet.bip21 import Bip21

    head, mark, query = text.strip().partition("?")
    # Codes in capitals write the keys so, too.
    pairs = [key.lower() + value for key, value in (_split(one) for one in query.split("&"))]
    try:
        amount = Bip21.parse(head + mark + "&".join(pairs)).amount
    except (BTClibException, ValueError):
        return None
    return None if amount is None else int(amount * 100_000_000)


def _split(pair: str) -> tuple[str, str]:
    key, equals, value = pair.partition("=")
    return key, equals + value
