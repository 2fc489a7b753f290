"""`assent explain` for a request that only the node's log still has."""

from __future__ import annotations

from msgspec import to_builtins

from assent._device.inbox.found import id_digits
from assent._device.node_log.entries import Outcome, RequestEntry
from assent._device.node_log.finding import find_profile, find_request
from assent.cli.call import Call
from assent.cli.node_log.refusals import refusal_lines
from assent.cli.node_log.text import entry_lines
from cluster.admin.reports import VerdictShown
from cluster.errors import ClusterError, StateError, one_line
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from policy.profile.wording import shown

__all__ = ["explain_from_log", "explain_without_node"]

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


def explain_without_node(call: Call, datadir: DataDir, typed: str) -> None:
    """Print a request from the files of a stopped node or of a copy. Raise StateError if they have none."""
    if explain_from_log(call, datadir, id_digits(typed)):
        return
    if explain_from_log(call, datadir, _id_at_client(datadir, typed)):
        return
    from assent._client.payments.wording import short_id_advice  # imported late: it loads the wallet

    # A copy must never be started, so this does not advise that.
    raise StateError(
        f"the log in {datadir.path} has no request with the id or txid {shown(typed, 64)}; for a payment's own id "
        f"or key, give the txid that `assent payments` or the books show with it{short_id_advice(typed)}",
        code="not-running",
    )


def _id_at_client(datadir: DataDir, typed: str) -> str:
    """Return the txid or request id of a payment of the client in the same directory, or ""."""
    client = datadir.beside("client")
    if not typed or not exists(client.config_file):
        return ""
    from assent._client.payments.results.request_ids import (
        request_at_client,  # imported late: it loads the wallet
    )

    try:
        payment = request_at_client(client, typed)
    except ClusterError as error:
        if error.code == "ambiguous-id":
            raise
        return ""
    return "" if payment is None else payment.txid or payment.request_id


def explain_from_log(call: Call, datadir: DataDir, digits: str) -> bool:
    """Print the request with this id or txid as `assent node log` does, and why it was refused.

    Return False if the log has none.
    """
    entry = find_request(datadir, digits, call.output.report) if digits else None
    if entry is None:
        return False
    state = _STATES.get(entry.outcome, "closed")
    reasons = _reasons(call, datadir, entry)
    lines = [*entry_lines(entry), *reasons]
    pays = [f"pay {payee.sats:_}sat to {payee.address}" for payee in entry.payees]
    verdict = VerdictShown(entry.id, entry.wallet, state, pays, entry.verdict, list(entry.codes), [], lines)
    headline, amounts = f"request {entry.id} of wallet {entry.wallet}, {state}", call.output.amounts
    text = "\n".join([headline, *entry_lines(entry, amounts), *map(amounts, reasons)])
    call.output.give(to_builtins(verdict) | {"logged": entry}, text)
    return True


def _reasons(call: Call, datadir: DataDir, entry: RequestEntry) -> list[str]:
    if entry.verdict != "refuse":
        return []
    profile = None if entry.policy is None else find_profile(datadir, entry.policy, call.output.report)
    return [line if line.isprintable() else one_line(line) for line in refusal_lines(entry, profile)]
