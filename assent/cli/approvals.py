"""`assent pending`, `approve`, `refuse` and `clock`: commands with which a node's owner answers the node.

The owner approves or rejects payments and proposed wallets, and confirms that the clock is correct.
"""

from __future__ import annotations

import time
from collections.abc import Collection

import click

from assent._client.members.news import member_news, members_if_known
from assent._device.approvals import approve_matter, check_approval, find_matter, with_fingerprint
from assent.cli.call import Call, common, passphrase_options, person_rescue
from assent.cli.member.options import channels_unreviewed_option
from assent.cli.member.screens import change_text
from assent.cli.output import Output, words_table
from assent.cli.owner import confirm, owner_signer
from assent.cli.prompts import after_approval, confirmed_by_user
from assent.cli.request_rows import after_rejection, approval_rows, people_in, spend_rows_of, status_rows
from assent.events import Level
from assent.node import Node
from cluster.admin.pending import Approvals, DecisionResult, Matter, RequestShown, WalletProposed
from cluster.errors import Refused, UsageError, one_line
from cluster.process.config import read_config
from cluster.process.lending import stored_token
from policy.profile.wording import sats, share

__all__ = ["approve", "clock", "pending", "refuse"]


@click.command()
@common
def pending(call: Call) -> None:
    """List the payments, wallets, and changes of policy or members that wait for your decision.

    A proposed wallet is shown with its fingerprint, to compare with the other owners.

    \b
    Examples:
      assent pending
      assent pending --json
    """
    datadir = call.locate()
    matters = [with_fingerprint(matter) for matter in Node(datadir).pending()]
    shown = members_if_known(datadir)
    changes = [change for change in (shown.changes if shown else ()) if change.needs_answer]
    blocks = [_for_stdout(call.output, matter, people_in(shown)) for matter in matters]
    text = "\n\n".join((*blocks, *map(change_text, changes)))
    call.output.give({"pending": matters, "member_changes": changes}, text or "nothing waits for you")
    for news in member_news(shown):
        if news.code != "member-change-open":
            call.output.talk(f"note: {news}", Level.WARNING)


@click.command()
@common
@passphrase_options
@click.option("--yes", is_flag=True, help="Do not ask for confirmation (for scripts).")
@click.option(
    "--number",
    default="",
    help=(
        "Number shown on the device that requested the payment. Some policies require it, as proof that "
        "you can see that device."
    ),
)
@channels_unreviewed_option
@person_rescue
@click.argument("subject", metavar="ID")
def approve(
    call: Call, *, subject: str, yes: bool, number: str, accept_unreviewed: bool, gatherer: str
) -> None:
    """Approve a payment request or a proposed wallet.

    ID is at least the first 8 hex digits of an id from `assent pending`, or from `assent requests` on an approver's
    device.

    \b
    Examples:
      assent approve 3f9a1c07
      assent approve 3f9a1c07 --number 42
    """
    datadir = call.locate()
    if read_config(datadir).role == "person":
        _reply_as_approver(call, subject, gatherer, yes=True, sure=yes)
        return
    _reject_rescue_option(gatherer)
    node = Node(datadir)
    matter = with_fingerprint(find_matter(node, subject))
    for text, level in _rows(matter, people_in(members_if_known(datadir))):
        call.output.talk(text, level)
    interactive = call.passphrase.asks
    if interactive and not yes and not confirmed_by_user(_question(matter)):
        raise Refused("not approved; nothing was changed", code="not-confirmed")
    if interactive and isinstance(matter, RequestShown) and matter.number and not number:
        number = click.prompt("Number shown on the requesting device", err=True).strip()
    is_accepted = isinstance(matter, WalletProposed) and _acknowledge(
        call, matter, is_given=accept_unreviewed
    )
    reply = approve_matter(
        node,
        matter,
        number,
        get_token=lambda: stored_token(datadir) if interactive else b"",
        get_signer=lambda: owner_signer(call, node),
        accept_unreviewed=is_accepted,
    )
    _print_result(call.output, reply, _approvals_now(node, matter), "approved", Level.APPROVAL)
    check_approval(reply)
    if isinstance(matter, RequestShown):
        call.output.talk(
            after_approval(matter.wallet, matter.note, by_channel=matter.channel_payment is not None)
        )


@click.command()
@common
@passphrase_options
@person_rescue
@click.argument("subject", metavar="ID")
def refuse(call: Call, *, subject: str, gatherer: str) -> None:
    """Reject a payment request or a proposed wallet.

    ID comes from `assent pending`, or from `assent requests` on an approver's device. Its first 8 hex digits
    are enough. Only an approver needs the passphrase, to sign the rejection.

    \b
    Examples:
      assent refuse 3f9a1c07
    """
    datadir = call.locate()
    if read_config(datadir).role == "person":
        _reply_as_approver(call, subject, gatherer, yes=False, sure=True)
        return
    _reject_rescue_option(gatherer)
    node = Node(datadir)
    matter = find_matter(node, subject)
    if isinstance(matter, RequestShown):
        call.output.talk("\n".join([f"request {matter.id}", *spend_rows_of(matter)]))
    reply, approvals = node.refuse(matter.id), _approvals_now(node, matter)
    _print_result(call.output, reply, approvals, "refused", Level.REFUSAL)
    if isinstance(matter, RequestShown):
        rows = approval_rows(approvals, people_in(members_if_known(datadir))) if approvals else []
        call.output.talk("\n".join([*rows, after_rejection(approvals)]))


@click.group()
def clock() -> None:
    """Tell the node that its clock is correct.

    A node may distrust its clock after a restart or a time jump. Its spending budgets do not refill until you
    confirm the time.
    """


@clock.command("confirm")
@common
@passphrase_options
@click.option("--yes", is_flag=True, help="Do not ask for confirmation (for scripts).")
def clock_confirm(call: Call, *, yes: bool) -> None:
    """Confirm that this machine's clock is correct.

    A node may distrust its clock after a restart or a time jump, because a clock set forward would refill its
    spending budgets early. The budgets refill again once you confirm the time.
    """
    node, local_time = Node(call.locate()), time.strftime("%Y-%m-%d %H:%M:%S %Z")
    call.output.talk(f"this machine's clock shows {local_time}")
    if disagreement := node.status().clocks_say:
        call.output.talk(f"but {disagreement}", Level.WARNING)
    confirm(call, "Is that the correct time?", "not confirmed", skip=yes)
    call.output.give(node.confirm_clock(owner_signer(call, node)), f"confirmed: {local_time}")


def _reply_as_approver(call: Call, subject: str, gatherer: str, *, yes: bool, sure: bool) -> None:
    from assent.cli.people import answer

    answer(call, subject, gatherer, yes=yes, sure=sure)


def _acknowledge(call: Call, wallet: WalletProposed, *, is_given: bool) -> bool:
    from assent.cli.unreviewed import (
        acknowledge_channels,  # imported late: approving a payment needs none of it
    )
    from cluster.protocol.messages.codec import decode
    from cluster.protocol.wallets.charter import Charter

    return acknowledge_channels(call, decode(bytes.fromhex(wallet.charter), Charter), is_given=is_given)


def _reject_rescue_option(gatherer: str) -> None:
    if gatherer:
        raise UsageError(
            "--rescue works here only on an approver's device; on a node, use `assent node run --rescue`",
            code="wrong-role",
        )


def _approvals_now(node: Node, matter: Matter) -> Approvals | None:
    """Return who has answered a request by now, or None if the node does not say."""
    if not isinstance(matter, RequestShown) or matter.approvals is None:
        return None
    return next((found.approvals for found in node.find(matter.id) if isinstance(found, RequestShown)), None)


def _question(matter: Matter) -> str:
    if isinstance(matter, WalletProposed):
        return "Does every other owner see the same fingerprint? Type yes"
    return "Approve? Type yes"


def _rows(matter: Matter, people: Collection[str]) -> list[tuple[str, Level]]:
    """Return the lines that describe a request, proposed wallet or policy change, each with its colour level."""
    rows = [(f"{matter.kind} {matter.id}", Level.INFO)]
    if isinstance(matter, RequestShown):
        return rows + _request_rows(matter, people)
    rows += [(f"  {one_line(line)}", Level.INFO) for line in matter.lines]
    if isinstance(matter, WalletProposed) and matter.words:
        rows.append((words_table(matter.words), Level.INFO))
    return rows


def _request_rows(request: RequestShown, people: Collection[str]) -> list[tuple[str, Level]]:
    warnings = {f"  {one_line(line)}" for line in request.warnings or ()}
    rows = [f"  wallet {request.wallet}, from client {request.client}, state {request.state}"]
    rows += [*spend_rows_of(request), *_balance_rows(request)]
    rows += [f"  match words: {request.match_words}"] if request.match_words else []
    rows += status_rows(request, people)
    level = Level.REFUSAL if request.decision == "refuse" else Level.WARNING
    reasons = [(f"  why: {one_line(reason)}", level) for reason in request.reasons]
    return [(row, Level.WARNING if row in warnings else Level.INFO) for row in rows] + reasons


def _balance_rows(request: RequestShown) -> list[str]:
    """Show the balance that the policy used, and the share of it that leaves, rounded up as the policy does."""
    if (balance := request.balance) is None:
        return []
    least, most = ("at least ", "at most ") if balance.is_lower_bound else ("", "")
    source = "the oracles" if balance.from_oracles else "the backend"
    row = f"  balance: {least}{sats(balance.sats)} according to {source}"
    if balance.sats > 0:
        leaving_sats = (request.sent_sats or 0) + (request.fee_sats or 0)
        row += f"; with its fee this takes {most}{share(-(-leaving_sats * 10_000 // balance.sats))}"
    return [row]


def _for_stdout(output: Output, matter: Matter, people: Collection[str]) -> str:
    return "\n".join(output.styled(output.amounts(text), level) for text, level in _rows(matter, people))


def _print_result(
    output: Output, reply: DecisionResult, approvals: Approvals | None, answer: str, level: Level
) -> None:
    matter = reply.about
    current = matter.decision if isinstance(matter, RequestShown) else matter.state
    facts: dict[str, object] = {"id": matter.id, "answer": answer, "state": matter.state, "now": current}
    if approvals is not None:
        facts["approvals"] = approvals
    output.give(facts, output.styled(f"{answer} {matter.id}", level))
