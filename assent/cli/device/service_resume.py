"""`assent service resume`: end the hold of a client that may have missed payments."""

from __future__ import annotations

import re
from collections.abc import Iterator

import click

from assent._client.datadir.held_programs import Hold
from assent._client.hold.deciding import Decisions
from assent._client.hold.resuming import Resumed, list_hold, resume_programs
from assent._client.hold.review import HeldPayment, HoldReview, ListedSpend
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.client import client_datadir
from assent.cli.common.prompts import confirmed_by_user
from assent.events import Level
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from policy.profile.wording import sats, shown, shown_in_ascii, utc_date

__all__ = ["resume"]

_WARNING = (
    "This client knows none of the keys that programs used in the time that it has missed.\n"
    "A program that repeats a payment's key pays AGAIN, and one that repeats an address's key gets another address.\n"
    "Before you go on, settle each program's unfinished payments against `assent history`."
)

_WITH_TXID = re.compile(r"(.+)=([0-9a-fA-F]{8,64})")


@click.command()
@common
@passphrase_options
@click.option("--wallet", default="", help="Wallet name (needed only if there are several).")
@click.option("--list", "only_list", is_flag=True, help="Only list the missed spends and the held payments.")
@click.option(
    "--next-index",
    type=click.IntRange(0, 2**31 - 1),
    metavar="N",
    help="One more than the highest address index that a program was given, or 0 if none was. Needed to end a hold.",
)
@click.option("--forget-keys", is_flag=True, help="Confirm that missed keys are forgotten, and ask nothing.")
@click.option(
    "--paid",
    multiple=True,
    metavar="ID[=TXID]",
    help="This held payment (id or key) is paid: by a listed spend, or as an invoice. Repeatable.",
)
@click.option(
    "--unpaid", multiple=True, metavar="ID", help="Nothing paid this held payment, so it goes on. Repeatable."
)
@click.option("--again", is_flag=True, help="Allow --unpaid for a payment that a confirmed spend matches.")
@click.option(
    "--accept-matches",
    is_flag=True,
    help="Count as paid each held payment that just one confirmed spend of this client matches, unless that was "
    "first seen after its deadline. Equal bills look alike and this cannot be undone, so check --list first.",
)
@click.option(
    "--pay-unmatched",
    is_flag=True,
    help="Go on with each held payment that no listed spend matches, except invoices.",
)
def resume(
    call: Call,
    *,
    wallet: str,
    only_list: bool,
    next_index: int | None,
    forget_keys: bool,
    paid: tuple[str, ...],
    unpaid: tuple[str, ...],
    again: bool,
    accept_matches: bool,
    pay_unmatched: bool,
) -> None:
    """Let programs use a wallet again, after this client was recovered, restored from a copy or newly enabled.

    Until then, the HTTP API and the Python API give no address and take no payment. Your programs' own records have
    the index of each address; if you are unsure, choose a higher number. A held payment stays pending until you say
    whether it was paid, now or in a later run.

    \b
    Examples:
      assent service resume --list
      assent service resume --next-index 1520
      assent service resume --next-index 1520 --forget-keys --accept-matches
    """
    if only_list:
        review = list_hold(call.output.report, client_datadir(call), wallet)
        call.output.give(review, "\n".join(_lines(review)) or f"wallet {review.wallet} is not held")
    else:
        given = Decisions(tuple(map(_with_txid, paid)), unpaid, accept_matches, pay_unmatched, again)
        _print(call, _resume(call, wallet, next_index, given, asks=not forget_keys))


def _resume(call: Call, wallet: str, next_index: int | None, given: Decisions, *, asks: bool) -> Resumed:
    def decide(review: HoldReview) -> Decisions:
        for line in _lines(review):
            call.output.talk(line)
        return _ask(review) if asks and given == Decisions() else given

    def confirm() -> bool:
        call.output.talk(_WARNING, Level.WARNING)
        return not asks or confirmed_by_user("Will no program repeat an earlier key? Type yes")

    datadir = client_datadir(call)
    return resume_programs(call.output.report, datadir, wallet, next_index, confirm, decide, call.unlock)


def _with_txid(text: str) -> tuple[str, str]:
    match = _WITH_TXID.fullmatch(text)
    return (text, "") if match is None else (match[1], match[2])


def _ask(review: HoldReview) -> Decisions:
    paid = list[tuple[str, str]]()
    unpaid = list[str]()
    for payment in review.payments:
        name = _name(payment)
        txid = next((t for t in payment.paid_by if confirmed_by_user(f"Did {t} pay {name}? Type yes")), None)
        if txid is not None:
            paid.append((payment.id, txid))
        elif not payment.may_be_paid and confirmed_by_user(
            f"Is {name} unpaid, and should it go on? Type yes"
        ):
            unpaid.append(payment.id)
    return Decisions(tuple(paid), tuple(unpaid))


def _name(payment: HeldPayment) -> str:
    key = f", key {shown(payment.key, 128)}" if payment.key else ""
    return f"payment {payment.id[:12]} ({payment.summary}{key})"


def _lines(review: HoldReview) -> Iterator[str]:
    if review.reason is not None:
        yield Hold(review.wallet, review.reason).describe()
    for spend in review.spends:
        yield from _spend_lines(spend)
    for payment in review.payments:
        yield f"held {_name(payment)}"
        if payment.paid_by:
            yield f"  matches {', '.join(payment.paid_by)}"
        elif payment.may_be_paid:
            yield "  may be paid; wait for a confirmation, or ask the payee before you give --paid or --unpaid"
        else:
            yield "  matches no listed spend"
        for txid in payment.late_matches:
            yield (
                f"  {txid[:12]} was first seen after this payment's deadline, {utc_date(payment.deadline_ms)}, "
                "and may have paid a later, equal bill, so --accept-matches leaves it undecided; check your records, "
                f"and give --paid {payment.id[:12]}={txid[:12]} if it paid this bill, "
                f"or else --unpaid {payment.id[:12]} --again"
            )


def _spend_lines(spend: ListedSpend) -> Iterator[str]:
    unmined = "and another transaction has spent its coins" if spend.ruled_out else "but may still be mined"
    state = "confirmed" if spend.confirmed else f"in no block, {unmined}"
    yield f"spend {spend.txid}: {state}{'' if spend.is_own else ', perhaps by another client'}"
    yield from (f"  {sats(output.sats)} to {output.address}" for output in spend.outputs)
    if spend.seen_ms is not None:
        yield f"  requested by {utc_date(spend.seen_ms)} at the latest, when a coordinator or node saw it"
    if spend.mined_ms is not None:
        yield f"  mined at {utc_date(spend.mined_ms)}"
    if spend.note:
        yield f"  note: {shown_in_ascii(spend.note, MAX_NOTE_CHARS)}"


def _print(call: Call, resumed: Resumed) -> None:
    if resumed.still_held:
        call.output.talk(
            f"programs still wait for the same command with --wallet {', '.join(resumed.still_held)}"
        )
    lines = [
        f"programs may use wallet {resumed.wallet}; new addresses have index {resumed.next_index} or higher"
    ]
    if resumed.paid or resumed.unpaid or resumed.undecided:
        lines.append(
            f"held payments: {len(resumed.paid):,} paid, {len(resumed.unpaid):,} unpaid, "
            f"{len(resumed.undecided):,} still pending until you decide with this command"
        )
    call.output.give(resumed, "\n".join(lines))
