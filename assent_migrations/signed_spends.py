"""Describes a spend as the `signed` records of release 1 do, which had a swap under its address."""

from __future__ import annotations

from taproot import Spend


def payments_by_address(spend: Spend) -> tuple[tuple[bytes, int], ...]:
    """Return the script and the amount of each output to others."""
    return tuple((output.script_pubkey, output.amount_sats) for output in spend.outputs_to_others)
