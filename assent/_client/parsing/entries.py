"""One payee as it was typed or listed, and the most that a payment holds."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.errors import UsageError
from cluster.protocol.inputs.sources import Source
from taproot import MAX_OUTPUTS, Invoice

MAX_PAYEES = MAX_OUTPUTS - 1
"""The most payees in one payment: the outputs that a node accepts in a request, less the change."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A payee as it was typed or listed. `where` names its place in messages, and `sats` is None if not given.

    With `is_typed`, the address was found by `name`. `script` is empty until a wallet's name has been resolved.
    """

    where: str
    script: bytes
    sats: int | None
    name: str
    invoice: Invoice | None = None
    line: int = 0
    source: Source | None = None
    is_typed: bool = False


def too_many_payees(count: str, limit: int = MAX_PAYEES, reason: str = "") -> UsageError:
    """Return the error for a payment with `count` payees, where at most `limit` fit."""
    return UsageError(
        f"{count} payees are too many: one payment holds at most {limit:,}{reason}; split the list",
        code="batch-too-large",
    )
