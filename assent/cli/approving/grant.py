"""`assent grant`: approve a series of payments to one payee in advance."""

from __future__ import annotations

import re
from functools import partial

import click
from msgspec.structs import asdict

from assent._client.parsing.values import duration_s
from assent._client.price.converting import converted_sats
from assent._device.approving.approvals import hex_prefix
from assent._device.approving.grant_outlook import GrantOutlook, grant_outlooks
from assent._device.approving.grants import (
    draft_grant,
    list_grants,
    make_grant,
    revoke_grant,
    wallet_for_grant,
)
from assent._device.policies.profile_files import wall_ms
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.output import Output
from assent.cli.common.owner import unlock_node
from assent.cli.common.prompts import confirmed_by_user
from assent.events import Level
from cluster.admin.control.replies import GrantShown
from cluster.errors import ClusterError, Refused, UsageError
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.inputs.dates import until_ms
from cluster.protocol.inputs.policy_payees import check_grant_sum, grant_total, read_grant_payee
from cluster.signer.judge.grants import MAX_AHEAD_MS
from policy.judging.granting import until as last_day
from policy.judging.grants import ANY_COUNT, fee_allowance
from policy.profile.wording import sats, shown_in_ascii
from taproot import Network, offer_of
from taproot.lightning.offers import Offer

__all__ = ["grant"]

_BAR_WIDTH = 20


@click.group()
def grant() -> None:
    """Manage grants: pre-approvals of payments to one payee, up to a total amount and until a date."""


class _WithSum(click.Command):
    """Takes `--sum 10 USD` as one amount."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        joined: list[str] = []
        for word in args:
            if word.isalpha() and re.search(r"--sum[ =][0-9.,_]+$", " ".join(joined[-2:])):
                joined[-1] += f" {word}"
            else:
                joined.append(word)
        return super().parse_args(ctx, joined)


@grant.command("make", cls=_WithSum)
@common
@passphrase_options
@click.option("--wallet", default="", help="Name of the wallet, if there are several.")
@click.option(
    "--to",
    "payee",
    required=True,
    metavar="ADDRESS",
    help="The payee's Bitcoin address or offer (lno1...), or node:KEY with the public key of a Lightning node.",
)
@click.option(
    "--sum",
    "total",
    required=True,
    metavar="AMOUNT",
    help="Maximum total of all payments, such as 0.01btc, or 10USD at the present price. "
    "For an offer it includes routing fees.",
)
@click.option(
    "--fees",
    metavar="AMOUNT",
    help="Allowance for fees, which is added to --sum. Payments and their fees count against that total. The default "
    "is 5_000sat for each payment, but at most a quarter of --sum, and nothing for an offer.",
)
@click.option(
    "--until",
    metavar="DATE",
    help="Last day (UTC) on which payments are pre-approved, such as 2027-01-31.",
)
@click.option("--for", "life", metavar="DURATION", help="Instead of --until: how long from now, such as 2d.")
@click.option(
    "--payments", type=click.IntRange(1, ANY_COUNT), help="Maximum number of payments. Optional for an offer."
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
@click.option("--yes", is_flag=True, help="Do not ask to confirm the sats of a sum in another currency.")
def grant_make(
    call: Call,
    *,
    wallet: str,
    payee: str,
    total: str,
    fees: str | None,
    until: str | None,
    life: str | None,
    payments: int | None,
    must_sign: str,
    yes: bool,
) -> None:
    """Pre-approve payments to one payee, so that this node signs them without asking you.

    Run the same command on each computer that should sign these payments. The node does not have to be running.
    A phone or an air-gapped signer still needs you for each payment, and a grant replaces no required signer.
    After `assent policy disallow`, no grant pays that payee unasked until it is listed again.

    For an offer, a payment counts with its fee cap while it is pending, then with its real fee, and not at all if it
    fails. Beyond the sum or the date, or after a revocation, each payment to that offer asks you. Nothing can be
    proven of a Lightning address, so ask its owner for an offer.

    On a phone, use Settings, Limits, Add a grant. No restart or change of policy refills a grant.

    \b
    Examples:
      assent grant make --to ADDRESS --sum 0.01btc --payments 12 --until 2027-01-31
      assent grant make --to OFFER --sum 10USD --for 2d
    """
    if (until is None) == (life is None):
        raise UsageError("give either --until DATE or --for DURATION, such as --for 2d")
    datadir = call.locate()
    script, offer = read_grant_payee(payee, Network(datadir.network), "--to", wall_ms(), payments)
    wallet_id = wallet_for_grant(datadir, wallet, script)
    end_ms = until_ms(until or "", "--until") if life is None else _end_ms(life)
    sum_sats, price = converted_sats(total, "--sum", call.locate("client"))
    check_grant_sum(offer, sum_sats, "--sum")
    fees_sats = _fees_sats(fees, fee_allowance(script, sum_sats, payments or ANY_COUNT))
    total_sats = grant_total(sum_sats, fees_sats, "--fees")
    to = f"offer:{offer_of(script).hex()}" if offer_of(script) else payee
    count = f", in up to {payments:_} payments" if payments else ""
    call.output.talk(
        f"grant {sats(total_sats)} to {to}, fees included{count}, until {until or last_day(end_ms)}"
    )
    if fees_sats:
        call.output.talk(
            f"  that is {sats(sum_sats)} and an allowance of {sats(fees_sats)} for fees (--fees)"
        )
    if offer_of(script):
        _describe_offer(call, offer, script)
    if price is not None:
        call.output.talk(
            f"  {total} at 1 BTC = {price.per_btc} {price.currency}; later prices change nothing"
        )
        if not yes and not confirmed_by_user(f"Grant {sats(total_sats)}? Type yes"):
            raise Refused("not confirmed; nothing was granted", code="not-confirmed")
    body = draft_grant(
        wallet_id,
        script,
        sum_sats=total_sats,
        until_ms=end_ms,
        payments=payments or ANY_COUNT,
        must_sign=must_sign,
    )
    made = make_grant(datadir, body, partial(unlock_node, call))
    in_sats = f"--sum {sum_sats}sat" + ("" if fees is None else f" --fees {fees_sats}sat")
    _report_made(call, made, None if price is None else in_sats)


def _fees_sats(text: str | None, default_sats: int) -> int:
    if text is None:
        return default_sats
    return (
        0 if re.fullmatch(r"0+ ?(sats?|btc)?", text.strip(), re.IGNORECASE) else amount_sats(text, "--fees")
    )


def _end_ms(life: str) -> int:
    if (life_ms := 1000 * duration_s(life, "--for")) > MAX_AHEAD_MS:
        raise UsageError("--for: a grant lasts at most three years", code="invalid-duration")
    return wall_ms() + life_ms


def _report_made(call: Call, made: GrantShown, converted: str | None) -> None:
    if made.here is not None and not (made.here.sum_sats and made.here.payments):
        call.output.talk(
            "this node's fraction of the grant rounds down to nothing; name a node with --must-sign",
            Level.WARNING,
        )
    outlook = _outlooks(call, [made]).get(made.id)
    if outlook is not None:
        _explain(call.output, outlook)
    if converted is not None:
        call.output.talk(f"  on another computer, write {converted}")
    call.output.give(_facts(made, outlook), call.output.styled(f"granted: {made.id}", Level.APPROVAL))


def _describe_offer(call: Call, offer: Offer | None, script: bytes) -> None:
    for name, claim in (("issuer", offer.issuer), ("words", offer.words)) if offer else ():
        if claim:
            call.output.talk(f"  its {name} (unverified): “{shown_in_ascii(claim)}”")
    for other in _unexpired(call, script.hex()):
        call.output.talk(f"  this ADDS to what is left of grant {other}", Level.WARNING)


def _unexpired(call: Call, script: str) -> list[str]:
    return [each.id[:16] for each in list_grants(call.locate()) if each.script == script and not each.expired]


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
    ended = revoke_grant(call.locate(), hex_prefix(grant_id, "assent grant list"))
    if others := _unexpired(call, ended.script):
        call.output.talk(f"what is left of grant {', '.join(others)} still covers this payee", Level.WARNING)
    elif offer_of(bytes.fromhex(ended.script)):
        call.output.talk("this node asks you before any payment to this offer, until you make a new grant")
    else:
        call.output.talk("payments that the policy approves without a grant remain possible")
    call.output.give({"id": ended.id, "ended": True}, f"ended: {ended.id}")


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
    here, has_count = entry.here, entry.payments != ANY_COUNT
    if here is None:
        count = f" in {entry.payments} payments" if has_count else ""
        return [title, output.amounts(f"  {sats(entry.sum_sats)}{count} granted in all, fees included")]
    part = "" if here.sum_sats == entry.sum_sats else " (this node's part)"
    amounts = output.amounts(f"{sats(here.left_sats)} of {sats(here.sum_sats)}")
    payments = f"{here.left_payments:_} of {here.payments:_} payments"
    return [
        title,
        f"  {_bar(here.left_sats, here.sum_sats)} {amounts} left{part}",
        *([f"  {_bar(here.left_payments, here.payments)} {payments} left{part}"] if has_count else []),
    ]


def _bar(left: int, total: int) -> str:
    filled = left * _BAR_WIDTH // total if total else 0
    return f"[{'#' * filled}{'-' * (_BAR_WIDTH - filled)}]"
