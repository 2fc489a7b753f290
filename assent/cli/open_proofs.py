"""List a client's open proofs, and withdraw one by its id."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from assent._client.proofs.asking import Withdrawn, withdraw
from assent._client.proofs.open_proofs import open_proofs, proof_with_id
from assent.cli.common.call import Call
from assent.cli.common.client import as_client, client_datadir
from assent.events import Level
from cluster.admin.dates import local_date
from cluster.admin.signing.proof_shown import proof_of, proof_summary, text_rows
from cluster.errors import ClusterError, UsageError
from cluster.process.party import opened

__all__ = ["advising_on_proofs", "list_open", "print_withdrawn", "withdraw_if_proof"]

_ID = re.compile(r"[0-9a-fA-F]{16,64}")
"""With fewer digits, the id of a proof could begin like that of a payment."""


def list_open(call: Call) -> None:
    """Print the requests for proofs of which this client has stored no outcome."""
    with opened(client_datadir(call), "client") as party:
        requests = open_proofs(party)
    facts, lines = [], []
    for request in requests:
        request_id, wallet = request.subject.request_id.hex(), request.subject.wallet.charter.name
        proof = proof_of(request.subject)
        assert proof is not None  # only proofs are listed
        facts.append(
            {
                "request_id": request_id,
                "wallet": wallet,
                "message": proof.text,
                "addresses": proof.addresses,
                "expires_at_ms": request.expires_at_ms,
            }
        )
        until = local_date(request.expires_at_ms)
        lines.append(f"{request_id[:16]}  wallet {wallet}, until {until}: {proof_summary(proof)}")
        lines += text_rows(proof.text)
    if requests:
        call.output.talk(
            "repeat a proof's command to learn its outcome, or withdraw it with `assent cancel ID`"
        )
    call.output.give({"proofs": facts}, "\n".join(lines) or "no proof is open")


def withdraw_if_proof(call: Call, typed: str) -> bool:
    """Withdraw the open proof that has the id `typed`. Return False if there is none."""
    requests = []
    if _ID.fullmatch(typed):
        # Nothing that goes wrong here may keep a payment from being cancelled.
        with suppress(ClusterError), opened(client_datadir(call), "client") as party:
            requests = proof_with_id(party, typed)
    if not requests:
        return False
    with as_client(call) as client:
        withdrawn = withdraw(client, proof_with_id(client.party, typed))
    print_withdrawn(call, withdrawn)
    return True


@contextmanager
def advising_on_proofs(call: Call, typed: str) -> Iterator[None]:
    """Replace the text of the block's `unknown-payment` if `typed` is too few digits of an open proof's id."""
    try:
        yield
    except UsageError as error:
        if typed and error.code == "unknown-payment":
            with suppress(ClusterError), opened(client_datadir(call), "client") as party:
                if proof_with_id(party, typed):
                    error.args = (f"{typed} is too short for the id of a proof; give at least 16 digits",)
        raise


def print_withdrawn(call: Call, withdrawn: Withdrawn) -> None:
    """Print the ids of a withdrawn proof, and warn if the nodes may not know of that."""
    if not withdrawn.is_confirmed:
        call.output.talk(
            "no node has confirmed this, so the nodes may still ask until the request expires; "
            "have their owners refuse it",
            Level.WARNING,
        )
    call.output.give(withdrawn, f"withdrawn: {', '.join(name[:16] for name in withdrawn.request_ids)}")
