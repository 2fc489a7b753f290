"""`assent grant`: approve a series of payments to one payee in advance."""

from __future__ import annotations

from functools import partial

import click
from msgspec.structs import asdict

from assent._client.values import payee_of
from assent._device.approvals import hex_prefix
from assent._device.grant_outlook import GrantOutlook, grant_outlooks
from assent._device.grants import draft_grant, list_grants, make_grant, revoke_grant, wallet_for_grant
from assent.cli.call import Call, common, passphrase_options
from assent.cli.output import Output
from assent.cli.owner import unlock_node
from assent.events import Level
from cluster.admin.replies import GrantShown
from cluster.errors import ClusterError
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.inputs.dates import until_ms
from policy.judging.granting import until as last_day
from policy.profile.wording import sats

__all__ = ["grant"]

_BAR_WIDTH = 20


@click.group()
def grant() -> None:
    """Manage grants: pre-approvals of payments to one payee, up to a total amount and until a date."""


@grant.command("make")
@common
@passphrase_options
@click.option("--wallet", default="", help="Name of the wallet, if there are several.")
@click.option(
    "--to",
    "payee",
    required=True,
    metavar="ADDRESS",
    help="The payee's Bitcoin address, or node:KEY with the public key of a Lightning node.",
)
@click.option(
    "--sum", "total", required=True, metavar="AMOUNT", help="Maximum total of all payments, such as 0.01btc."
)
@click.option(
    "--until",
    required=True,
    metavar="DATE",
    help="Last day (UTC) on which payments are pre-approved, such as 2027-01-31.",
)
@click.option(
    "--payments", required=True, type=click.IntRange(1, 2**31 - 1), help="Maximum number of payments."
)
@click.option(
    "--must-sign",
    default="",
    metavar="ROLE",
    help=(
        "Require the node with this role, such as home, to sign every payment. That node sees all the "
        "payments, so each node can allow the whole --sum amount. Without this option each node allows "
        "only a fraction, so that different groups of signers cannot together exceed the total."
    ),
)
def grant_make(
    call: Call, *, wallet: str, payee: str, total: str, until: str, payments: int, must_sign: str
) -> None:
    """Pre-approve payments to one payee, so that this node signs them without asking you.

    Run the same command on each computer that should sign these payments. The node does not have to be running.
    A phone or an air-gapped signer still needs you for each payment, and a grant replaces no required signer.

    \b
    Examples:
      assent grant make --to ADDRESS --sum 0.01btc --payments 12 --until 2027-01-31
    """
    datadir = call.locate()
    body = draft_grant(
        wallet_for_grant(datadir, wallet),
        payee_of(payee, datadir.network, "--to"),
        sum_sats=amount_sats(total, "--sum"),
        until_ms=until_ms(until, "--until"),
        payments=payments,
        must_sign=must_sign,
    )
    call.output.talk(f"grant {sats(body.sum_sats)} to {payee}, in up to {payments:_} payments, until {until}")
    made = make_grant(datadir, body, partial(unlock_node, call))
    if made.here is not None and not (made.here.sum_sats and made.here.payments):
        call.output.talk(
            "this node's fraction of the grant rounds down to nothing; name a node with --must-sign",
            Level.WARNING,
        )
    outlook = _outlooks(call, [made]).get(made.id)
    if outlook is not None:
        _explain(call.output, outlook)
    call.output.give(_facts(made, outlook), call.output.styled(f"granted: {made.id}", Level.APPROVAL))


@grant.command("list")
@common
def grant_list(call: Call) -> None:
    """List this node's grants (pre-approvals). If the node is running, also show how much is left of each."""
    grants = list_grants(call.locate())
    outlooks = _outlooks(call, grants)
    rows = [row for entry in grants for row in _rows(call.output, entry)]
    facts = [_facts(entry, outlooks.get(entry.id)) for entry in grants]
    call.output.give({"grants": facts}, "\n".join(rows) or "nothing is granted here")
    for grant_id, outlook in outlooks.items():
        _explain(call.output, outlook, f"{grant_id[:16]}: ")


@grant.command("revoke")
@common
@click.argument("grant_id", metavar="ID")
def grant_revoke(call: Call, *, grant_id: str) -> None:
    """Revoke a grant (pre-approval of payments) immediately.

    ID comes from `assent grant list`. Its first 8 hex digits are enough.
    """
    full_id = revoke_grant(call.locate(), hex_prefix(grant_id, "assent grant list"))
    call.output.give({"id": full_id, "ended": True}, f"ended: {full_id}")


def _outlooks(call: Call, grants: list[GrantShown]) -> dict[str, GrantOutlook]:
    try:
        return grant_outlooks(call.locate(), grants)
    except ClusterError as error:  # the grant is stored, and an owner who tried again would double it
        call.output.talk(f"cannot tell what the other devices must still do: {error}", Level.WARNING)
        return {}


def _facts(entry: GrantShown, outlook: GrantOutlook | None) -> dict[str, object]:
    return {**asdict(entry), "outlook": outlook}


def _explain(output: Output, outlook: GrantOutlook, prefix: str = "") -> None:
    output.talk(prefix + outlook.summary, Level.WARNING if outlook.needs_person else Level.INFO)
    for name, step in outlook.steps.items():
        output.talk(f"  {name}: {step}")
    for demand in outlook.demands:
        output.talk(f"  {demand}", Level.WARNING)


def _rows(output: Output, entry: GrantShown) -> list[str]:
    signer = f", {entry.must_sign} must sign" if entry.must_sign else ""
    title = f"{entry.id[:16]}  {entry.wallet}: to {entry.to or entry.script} until {last_day(entry.until_ms)}{signer}"
    if entry.expired:
        title = output.styled(f"{title} (over)", Level.WARNING)
    here = entry.here
    if here is None:
        return [
            title,
            output.amounts(f"  {sats(entry.sum_sats)} in {entry.payments} payments granted in all"),
        ]
    part = "" if here.sum_sats == entry.sum_sats else " (this node's part)"
    amounts = output.amounts(f"{sats(here.left_sats)} of {sats(here.sum_sats)}")
    payments = f"{here.left_payments:_} of {here.payments:_} payments"
    return [
        title,
        f"  {_bar(here.left_sats, here.sum_sats)} {amounts} left{part}",
        f"  {_bar(here.left_payments, here.payments)} {payments} left{part}",
    ]


def _bar(left: int, total: int) -> str:
    filled = left * _BAR_WIDTH // total if total else 0
    return f"[{'#' * filled}{'-' * (_BAR_WIDTH - filled)}]"
