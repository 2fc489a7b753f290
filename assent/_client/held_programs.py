"""Keeps programs from using a recovered client or a successor until its owner has let them.

Such a client would give one order's unpaid address to another, and would pay again for a key that was paid.
"""

from __future__ import annotations

from cluster.devices.client_wallets import NO_REQUEST, ClientWallets
from cluster.errors import Refused

__all__ = ["RESUME_ADVICE", "check_not_held", "forgotten_source", "is_held"]

RESUME_ADVICE = "Programs get no address and cannot pay until you have run `assent service resume` here."


def is_held(wallets: ClientWallets, wallet_id: bytes) -> bool:
    """Return True if programs may not use this wallet yet."""
    if not wallets.has_forgotten or wallet_id in wallets.resumed:
        return False
    # A wallet that this client made has no lost addresses. But keys count in all wallets, as after a move.
    return wallets.of_wallet(wallet_id).request == NO_REQUEST or not wallets.resumed


def check_not_held(wallets: ClientWallets, wallet_id: bytes) -> None:
    """Raise Refused if programs may not use this wallet yet."""
    if is_held(wallets, wallet_id):
        raise Refused(
            "this client was recovered or replaces another, and knows no earlier keys or unpaid addresses; its "
            f"owner must run `assent service resume --wallet {wallets.of_wallet(wallet_id).charter.name}`",
            code="programs-held",
        )


def forgotten_source() -> Refused:
    """Return a held client's error for a source of invoices: neither the chain nor the members know if it is paid."""
    error = Refused(
        "the client was recovered or replaces another, and cannot tell whether this was paid before; if it was "
        "not, give --again and no key, or first run `assent service resume` on the client",
        code="programs-held",
    )
    error.facts = {"outcome": None}
    return error
