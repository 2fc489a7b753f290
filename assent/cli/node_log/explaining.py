"""`assent explain` for a request that only the node's log still has."""

from __future__ import annotations

from msgspec import to_builtins

from assent._device.node_log.entries import Outcome
from assent._device.node_log.finding import find_request
from assent.cli.call import Call
from assent.cli.node_log.text import entry_lines
from cluster.admin.reports import VerdictShown

__all__ = ["explain_from_log"]

_STATES = {
    Outcome.SIGNED: "final",
    Outcome.SIGNED_BY_OTHERS: "final",
    Outcome.PARTLY_SIGNED: "may-be-signed",
    Outcome.APPROVED: "booked",
    Outcome.SETTLED: "booked",
    Outcome.FAILED: "booked",
    Outcome.REFUSED: "refused",
    Outcome.OPEN: "open",
}


def explain_from_log(call: Call, digits: str) -> bool:
    """Print the request with this id or txid as `assent node log` does. Return False if the log has none."""
    entry = find_request(call.locate(), digits, call.output.report)
    if entry is None:
        return False
    state, lines = _STATES.get(entry.outcome, "closed"), entry_lines(entry)
    pays = [f"pay {payee.sats:_}sat to {payee.address}" for payee in entry.payees]
    verdict = VerdictShown(entry.id, entry.wallet, state, pays, entry.verdict, list(entry.codes), [], lines)
    text = "\n".join([f"request {entry.id} of wallet {entry.wallet}, {state}", *lines])
    call.output.give(to_builtins(verdict) | {"logged": entry}, call.output.amounts(text))
    return True
