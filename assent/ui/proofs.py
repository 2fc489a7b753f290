"""Approves the requests of one proof of reserves with one passphrase."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import convert

from assent.ui.passphrase import Owner
from assent.ui.seats import Facts, Seat, not_allowed
from cluster.admin.control.pending import ProofShown

__all__ = ["approve_proofs"]


def approve_proofs(seat: Seat, ids: Sequence[str], owner: Owner) -> Facts:
    """Approve the requests `ids`. Raise first unless all are proofs with the first one's text, client and wallet."""
    first, *others = ids
    found = convert(seat.ask({"do": "find", "prefix": first}, None)["found"], list[dict[str, object]])
    proofs = [convert(it["proof"], ProofShown) for it in found if it["id"] == first and "proof" in it]
    if not proofs or not set(others) <= set(proofs[0].same_text):
        raise not_allowed()
    for request_id in ids:
        seat.ask({"do": "answer", "id": request_id, "yes": True}, owner)
    return {"approved": list(ids)}
