"""Writes the `bitcoin:` link (BIP 21) with which a payer is asked for an amount."""

from __future__ import annotations

import re

import segno

from cluster.protocol.inputs.forms import form_sats, form_text
from taproot.spend import COIN_SATS

__all__ = ["MAX_LABEL_CHARS", "payment_link"]

MAX_LABEL_CHARS = 100
"""The longest label. Escaped, even 100 characters of four bytes fit into a QR code."""


def payment_link(address: str, amount: str, label: str) -> dict[str, object]:
    """Return the link and its QR code for an amount and a label as typed, which may be empty. Raise UsageError."""
    sats, label = form_sats(amount), form_text(label, "label", MAX_LABEL_CHARS)
    fields = [f"amount={_btc(sats)}"] if sats else []
    fields += [f"label={_escaped(label)}"] if label else []
    uri = f"bitcoin:{address}?{'&'.join(fields)}" if fields else f"bitcoin:{address}"
    # Capitals make the code smaller, but many wallets read the keys only in lower case.
    code = segno.make(uri if fields else uri.upper(), error="m", micro=False)
    rows = ["".join("1" if cell else "0" for cell in row) for row in code.matrix]
    return {"address": address, "uri": uri, "qr": rows, "sats": sats, "label": label}


def _btc(sats: int) -> str:
    return f"{sats // COIN_SATS}.{sats % COIN_SATS:08d}".rstrip("0").rstrip(".")


def _escaped(text: str) -> str:
    return re.sub(r"[^A-Za-z0-9._~-]", lambda char: "".join(f"%{b:02X}" for b in char[0].encode()), text)
