"""The limits of the values that the wallet service and other devices exchange. They are checked when decoding."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

MAX_SATS = 21 * 10**14
MAX_PAYEES = 4_000
MAX_LISTED = 1_000
"""The most payments, and the most transactions, in one answer."""

MAX_SHORT_CHARS = 400
MAX_LONG_CHARS = 8_192

Sats = Annotated[int, Meta(ge=0, le=MAX_SATS)]
SignedSats = Annotated[int, Meta(ge=-MAX_SATS, le=MAX_SATS)]
Msat = Annotated[int, Meta(ge=0, le=MAX_SATS * 1000)]
Seconds = Annotated[int, Meta(ge=0, le=2**36)]
Instant = Annotated[int, Meta(ge=0, le=2**46)]
ShortText = Annotated[str, Meta(max_length=MAX_SHORT_CHARS)]
LongText = Annotated[str, Meta(max_length=MAX_LONG_CHARS)]
HexText = Annotated[str, Meta(pattern=r"^[0-9a-f]{0,64}\Z")]
PaymentId = Annotated[str, Meta(pattern=r"^[0-9a-f]{32}\Z")]
Address = Annotated[str, Meta(pattern=r"^[0-9A-Za-z]{1,100}\Z")]
