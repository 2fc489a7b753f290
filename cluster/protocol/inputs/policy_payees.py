"""Parse the payee of a new grant."""

from __future__ import annotations

from cluster.errors import UsageError
from cluster.protocol.inputs.destinations import read_policy_payee
from taproot import Network
from taproot.invoices import is_offer

__all__ = ["read_grant_payee"]


def read_grant_payee(text: str, network: Network, where: str, now_ms: int) -> bytes:
    """Return the bytes by which policies identify a payee. Raise UsageError if it is invalid, or an expired offer."""
    payee = read_policy_payee(text, network, where).script
    if is_offer(text):
        from taproot.offers import read_offer  # imported late: most wallets have no channels

        expires_s = read_offer(text, network).expires_s
        if expires_s is not None and expires_s * 1000 <= now_ms:
            raise UsageError(
                f"{where}: the offer has expired; ask the payee for a new one", code="invalid-address"
            )
    return payee
