"""What a user can do about a verdict or an error that no approval solves, by its code."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from assent._client.signing.phones import by_device
from cluster.protocol.messages.spending.payee_facts import NAME_LISTED
from cluster.protocol.messages.states import UNPROVEN
from cluster.protocol.requests.offers import NONCES_USED
from cluster.protocol.requests.request_store import Quota
from policy.judging.tags import CHAIN_BEHIND, CHAIN_FRESH, CHAIN_QUORUM, CHAIN_SLOW

__all__ = ["busy_advice", "CLOCK_REMEDY", "REMEDIES", "VIEW_REMEDIES", "gap_limit_advice", "remedy_for"]

REMEDIES = {
    "restart-needed": "restart-needed: {nodes} could not load the code that this wallet needs; restart {nodes}",
    UNPROVEN: "rollback-unproven: {nodes} restarted, and too few peers have confirmed that its records are current; "
    "start the other nodes, or {end_wait}, which counts its budgets as used up "
    "(a guard file avoids this wait)",
    "foreign-input": "foreign-input: if the address belongs to this wallet, it is beyond that machine's gap limit; "
    "run `assent address --used N` on the nodes that are computers, and the coordinators will follow",
    NAME_LISTED: "payee-name-listed: a listed payee's name is on another address; ask the payee, and only if its "
    "address has changed, pay again with --new-address NAME, or `new_address` in a program",
    "request-names": "request-names: the payees' names do not fit the request; pay with shorter names",
    NONCES_USED: "cosigner-nonces-used: the nodes already signed another request with these nonces of the co-signer, "
    "and the client that made it has the result; to start over, run `assent psbt export` and have the co-signer "
    "add new nonces",
}
"""Advice by verdict code, for problems that an owner's approval cannot solve. `{nodes}` is who gave the code."""

VIEW_REMEDIES = {
    CHAIN_QUORUM: "too few oracles answer or agree; check that they run, and that the policy has their right keys",
    CHAIN_FRESH: "check the clocks, that enough other nodes run to confirm them, and any oracles' chain backends",
    CHAIN_BEHIND: "other nodes know later blocks; check the chain backends, the oracles' too",
    CHAIN_SLOW: "too few blocks have come lately; check that the oracles' chain backends have peers",
}

CLOCK_REMEDY = "rollback-unproven: the wait of {nodes} ends by itself once the clocks are correct"


def remedy_for(remedy: str, nodes: Sequence[str], phones: Collection[str] = ()) -> str:
    """Fill in a remedy for the nodes that gave its code."""
    end_wait = by_device(nodes, phones, "assent quarantine end", "end the wait in the app")
    return remedy.format(nodes=", ".join(nodes), end_wait=end_wait)


def gap_limit_advice(code: str) -> str:
    """Return advice to append to an error whose code can mean an input beyond the gap limit; otherwise ""."""
    if code != "foreign-input":
        return ""
    return "; if the wallet has used that many addresses, run `assent address --used N`"


def busy_advice(*, is_rescue: bool) -> str:
    """Return why a coordinator may put a request off, and what to do."""
    quota = Quota()
    reason = (
        f"the coordinator takes no request from this client now, as after {quota.failed} failed requests in an hour "
        f"or with {quota.open:,} open ones"
    )
    if is_rescue:
        return f"{reason}; run `assent rescue --node --listen` on a node instead (`assent pages rescue-everything`)"
    return f"{reason}; wait up to an hour, or have open ones approved"
