"""`assent explain`: why a payment is approved, waits or is refused."""

from __future__ import annotations

import click
from msgspec import to_builtins

from assent._client.members.news import members_if_known
from assent._device.approving.approvals import only_match
from assent._device.inbox.at_node import find_at_node
from assent._device.inbox.found import id_digits
from assent._device.node_log.collected import collected_log
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.inbox.devices import device_kind
from assent.cli.request_rows import people_in, spend_rows_of, status_rows
from assent.events import Level
from assent.node import Node
from cluster.admin.control.pending import RequestShown
from cluster.errors import StateError, UsageError, one_line
from cluster.io.storage.datadir import DataDir

__all__ = ["explain_request"]

_VERDICT_LEVELS = {"approve": Level.APPROVAL, "refuse": Level.REFUSAL}


@click.command("explain")
@common
@passphrase_options
@click.argument("request", metavar="ID")
def explain_request(call: Call, *, request: str) -> None:
    """Explain this node's verdict on a payment request, rule by rule.

    The output also says what would change the verdict. ID is any id of the payment, as for `assent approve`.
    A finished payment is read from the node's log, as by `assent node log`, also by its txid or on a stopped node.
    An approver's device and a client show each node's verdict instead, also for a finished payment.

    \b
    Examples:
      assent explain 3f9a1c07
    """
    if (collected := collected_log(call.datadir, call.network)) is not None:
        _explain_without_node(call, collected, request)
        return
    match device_kind(call):
        case "approver":
            from assent.cli.inbox.approver import explain

            explain(call, request)
        case "client":
            from assent.cli.money.payments import show_payments

            show_payments(call, request, "", 0)
        case _:
            _explain_at_node(call, request)


def _explain_at_node(call: Call, typed_id: str) -> None:
    node, output = Node(call.locate()), call.output
    try:
        shown = find_at_node(node, typed_id).entry
    except StateError:
        if node.is_running():
            raise
        _explain_without_node(call, node.datadir, typed_id)
        return
    except UsageError as error:
        digits = str(error.facts.get("txid") or id_digits(typed_id))
        if error.code == "unknown-id" and _explain_past(call, digits):
            return
        raise
    if not isinstance(shown, RequestShown):
        raise UsageError("this id is not a payment's; `assent pending` shows it", code="unknown-id")
    verdict = only_match(node.explain(shown.id), shown.id, "assent pending")
    if not verdict.pays and _explain_past(call, shown.id):  # the node no longer has it in memory
        return
    rows = [f"request {verdict.id} of wallet {verdict.wallet}, {verdict.state}"]
    people = people_in(members_if_known(node.datadir))
    rows += [
        output.amounts(row)
        for row in (*spend_rows_of(shown, lists_all=output.verbose), *status_rows(shown, people))
    ]
    reasons = [output.amounts(one_line(line)) for line in verdict.lines]
    level = _VERDICT_LEVELS.get(verdict.decision, Level.WARNING)
    rows += [output.styled(summary, level) for summary in reasons[:1]] + reasons[1:]
    details = {
        "payments": shown.payments,
        "requester_says": shown.requester_says,
        "approvals": shown.approvals,
        "proof": shown.proof,
    }
    facts = to_builtins(verdict) | {name: value for name, value in details.items() if value is not None}
    output.give(facts, "\n".join(rows))


def _explain_past(call: Call, digits: str) -> bool:
    from assent.cli.node_log.explaining import explain_from_log  # imported late: most requests are open

    return explain_from_log(call, call.locate(), digits)


def _explain_without_node(call: Call, datadir: DataDir, typed_id: str) -> None:
    from assent.cli.node_log.explaining import explain_without_node  # imported late, as above

    explain_without_node(call, datadir, typed_id)
