"""Advice that names a command-line option, by error code.

Workflows leave options out of their errors, because other front ends show those errors too.
"""

from __future__ import annotations

from cluster.errors import ClusterError

__all__ = ["with_hint"]

_FEE = "--fee RATE sets the fee rate"

_HINTS = {
    "already-started": "run it without --dry-run to resume it",
    "ambiguous-wallet": "choose one with --wallet",
    "broadcast-uncertain": _FEE,
    "earlier-attempt-pending": "--again pays anyway, possibly twice",
    "fee-below-relay-minimum": _FEE,
    "fee-estimate-too-high": _FEE,
    "lockup-unknown": "with --lockup TX and --fee RATE, no backend is needed",
    "no-payee": "give PAYEE AMOUNT, --batch FILE, or --all PAYEE",
    "no-provider": "name it with --provider URL, and it is remembered",
    "offer-failed": "name it with --provider URL",
    "refund-fee-too-high": _FEE,
    "refund-not-broadcast": _FEE,
    "replacement-fee-too-low": _FEE,
    "sweep-to-several": "give --all one payee and no amount",
}


def with_hint(error: ClusterError) -> str:
    """Return the error's message, followed by the hint for its code if there is one."""
    hint = _HINTS.get(error.code)
    return f"{error}; {hint}" if hint else str(error)
