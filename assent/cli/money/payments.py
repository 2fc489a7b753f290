"""`assent payments`: list the wallet's payments, or show one."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import click

from assent._client.books import holdings
from assent._client.books.unpaid_reports import confirming_absence
from assent._client.client_device import reject_viewer
from assent._client.payees.knowing import KnownNames
from assent._client.payment_state.rules.model import FINAL_DEPTH, OPEN, Status
from assent._client.payments.commands.payment_search import look_for_payments
from assent._client.payments.results.listing import as_confirmed, kept_payment, list_payments
from assent._client.payments.results.results import PaymentInfo
from assent._client.payments.wording import msats
from assent._client.session import ClientSession
from assent._client.signing.awaited_words import awaited_line, awaited_text
from assent._client.signing.events import with_codes
from assent._client.signing.verdict_words import decided, wait_left
from assent._client.signing.verdicts import LAPSED
from assent._client.syncing.state import SyncedWallet
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.channel_wallets import wallets_with_payments, warn_of_stale_channels
from assent.cli.common.client import client_datadir, terminal_keys
from assent.cli.common.known_wallet import named_wallet
from assent.cli.common.output import Output, foreign
from assent.cli.money.options import is_relayed, wallet_option
from assent.cli.money.payee_texts import delivered_rows
from assent.cli.money.table import table
from assent.events import Level
from cluster.admin.dates import local_date
from cluster.admin.signing.payee_lines import short_payee
from cluster.errors import one_line
from cluster.process.control_socket import process_at
from cluster.process.settings.config import read_config
from cluster.protocol.inputs.likeness import name_looks
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.spending.payee_facts import PayeeStatus
from cluster.protocol.records.client.payment_terms import PaymentCondition, Role
from cluster.protocol.records.client.payments import Origin
from cluster.protocol.requests.service.payment_results import AttemptInfo, NodeVerdict, OutputInfo
from cluster.protocol.requests.service.payment_stages import NOBODY_PAID, Stage, stage_of
from policy.profile.named_wallets import WALLET
from policy.profile.wording import rate, sats
from taproot import address_to_script

__all__ = ["payment_text", "payments", "payments_text", "show_payments"]

_WORDS = {
    Stage.WAITING: "awaiting approval",
    Stage.NOT_KEPT: "pending (not in the state store)",
    Stage.HELD: "held (may be paid)",
    Stage.MOVING: "broadcast, within the wallet",
    Stage.FEE_ONLY: "confirmed, within the wallet",
    Stage.RECEIVED: "confirmed",
    Stage.CANCELLING: "cancelling (can still be paid)",
    Stage.STILL_PAYABLE: "stopped after signing",
    Stage.WITHDRAWN: "cancelled, not sent",
    Stage.SWAP_SENT: "lockup broadcast",
    Stage.SWAP_CLAIMED: "claimed, no receipt",
    Stage.SWAP_PAID: "paid",
    Stage.SWAP_REFUND_DUE: "refund due",
    Stage.SWAP_REFUNDED: "refunded",
    Stage.LN_QUEUED: "queued",
    Stage.LN_SENDING: "sending",
    Stage.LN_PAID: "paid",
    Stage.LN_UNPROVEN: "reported as paid, no receipt",
    Stage.LN_FAILED: "not paid",
    Stage.PERHAPS_PAID: "perhaps paid",
} | {
    stage: f"failed: {stage}"
    for stage in (Stage.REFUSED, Stage.EXPIRED, Stage.REJECTED, Stage.CONFLICT, Stage.DUPLICATE)
}
"""The words for each stage whose value does not say it."""

_REVERSIBLE = NOBODY_PAID | {Stage.DUPLICATE, Stage.SWAP_PAID, Stage.SWAP_REFUNDED}

_Known = Mapping[str, tuple[PayeeStatus | None, str]]
"""What `KnownNames` says of each address."""

_NOBODY: _Known = {}

_NO_SERVICE = "the wallet service is not running, so answers may be missing here; start it with `assent run`"

_ORIGINS = {
    "dashboard": "the dashboard",
    "python": "a Python program",
    "service": "the wallet service",
    Origin.TERMINAL: "the client's own terminal",
    Origin.CHAIN: "elsewhere; it was found in a block",
}


@click.command()
@common
@passphrase_options
@click.argument("name", default="", metavar="[ID]")
@wallet_option
@click.option(
    "--most",
    type=click.IntRange(0),
    default=20,
    show_default=True,
    metavar="N",
    help="How many of the newest payments to list. An open payment that has a transaction is always listed.",
)
@click.option(
    "--ask-coordinators",
    is_flag=True,
    help="On a client, ask the coordinators too for payments that were signed elsewhere. This needs the passphrase.",
)
def payments(call: Call, *, name: str, wallet: str, most: int, ask_coordinators: bool) -> None:
    """List the wallet's payments with their status, newest last, or show one in full.

    ID is a payment's id, the id of one of its requests or transactions, their first digits, or its key. An approver's
    device asks the first device, which needs the passphrase. A client also lists the unconfirmed payments that were
    signed for other clients, as far as its own node knows them or a coordinator has listed them before.

    \b
    Examples:
      assent payments
      assent payments 3f2a9c --json
    """
    show_payments(call, name, wallet, most, asks_all=ask_coordinators)


def show_payments(call: Call, name: str, wallet: str, most: int, *, asks_all: bool = False) -> None:
    """Print the payment `name`, or else the newest `most` and the open ones."""
    known: _Known = {}
    if relayed := read_config(call.locate()).role == "person":
        from assent._client.approver.service import read_payments
        from assent.cli.people import as_person

        with as_person(call) as connection:
            listed, trouble = read_payments(connection, wallet, name, most)
    elif relayed := is_relayed(call):
        from assent._client.relayed.reading import fetch_payments
        from assent.cli.money.relayed import first_device

        listed, trouble = fetch_payments(first_device(call, wallet), name, most)
    else:
        listed, trouble, known = _read_payments(call, wallet, name, most, asks_all=asks_all)
    facts = {"online": not trouble, "trouble": trouble}
    if trouble:
        call.output.talk(
            one_line(f"this may be out of date; cannot reach the chain backend: {trouble}"), Level.WARNING
        )
    if name:
        text = payment_text(call.output, listed[0], is_relayed=relayed, known=known)
        call.output.give({"payment": listed[0], **facts}, text)
    else:
        call.output.give({"payments": listed, **facts}, payments_text(call.output, listed, known))


def _unlocked(call: Call, wallet: SyncedWallet) -> ClientSession:
    party = wallet.ledger.party
    assert party is not None  # the wallet is a client's
    reject_viewer(party)
    keys = terminal_keys(party) if call.passphrase.asks else None
    keys = keys or party.keys(call.unlock(party.datadir))
    return ClientSession(call.output.report, party, keys, wallet.ledger.client_wallets())


def _read_payments(
    call: Call, wallet: str, name: str, most: int, *, asks_all: bool
) -> tuple[list[PaymentInfo], str, _Known]:
    client = client_datadir(call)
    with confirming_absence(client), named_wallet(call.output.report, client, wallet, name or None) as synced:
        holdings.resend(synced)
        if not look_for_payments(_unlocked(call, synced) if asks_all else None, synced) and not name:
            call.output.talk(
                "other clients' unconfirmed payments may be missing; --ask-coordinators fetches them"
            )
        listed = [kept_payment(synced, name)] if name else as_confirmed(synced, list_payments(synced, most))
        if any(payment.request_id for payment in listed) and not process_at(client.control_socket):
            call.output.talk(_NO_SERVICE, Level.WARNING)
        if synced.ledger.index.channels.requested():
            warn_of_stale_channels(call, synced)
        for other in () if name or wallet else wallets_with_payments(synced):
            call.output.talk(f"`assent payments --wallet {other}` lists the payments through channels")
        known = _known_payees(
            synced, [it for payment in listed for it in payment.outputs[: None if name else 1]]
        )
    return listed, synced.trouble, known


def _known_payees(wallet: SyncedWallet, outputs: Sequence[OutputInfo]) -> _Known:
    addresses = [output.address for output in outputs if output.address and output.address.isalnum()]
    if not addresses:
        return {}
    names, network = KnownNames(wallet), wallet.book.wallet.network
    return {address: names.of(address_to_script(address, network)) for address in addresses}


def _is_claimed(payee: OutputInfo, known: _Known) -> bool:
    """Return True for a name on an address that this client does not know by it. Other devices cannot tell."""
    if not payee.name or payee.address is None or payee.address not in known:
        return False
    status, name = known[payee.address]
    return name_looks(payee.name) != name_looks(WALLET + name if status is PayeeStatus.OURS else name)


def _payee_words(payee: OutputInfo, known: _Known) -> str:
    status, name = known.get(payee.address or "", (None, ""))
    claim = f"  {foreign(payee.name)}" if _is_claimed(payee, known) else ""
    if status is PayeeStatus.OURS:
        return f"  {short_payee(name, status, is_claimed=False)}{claim}"
    return _quoted(name) + claim if name or claim else _quoted(payee.name)


def payments_text(output: Output, listed: Sequence[PaymentInfo], known: _Known = _NOBODY) -> str:
    """Return a table with one row for each payment."""
    if not listed:
        return "no payments yet"
    rows = table(
        ["TIME", *(local_date(payment.created_ms) for payment in listed)],
        ["ID", *(payment.id[:12] for payment in listed)],
        ["STATUS", *map(_status, listed)],
        ["PAYMENT", *(_purpose(output, payment, known) for payment in listed)],
    )
    remarks = (f"{payment.id[:12]}: {remark}" for payment in listed if (remark := _remark(payment)))
    return "\n".join((rows, *remarks))


def _remark(payment: PaymentInfo) -> str:
    """Return what a payment waits for, or a doubt about it, or "" if its row says enough."""
    explanation = one_line(payment.explanation)
    if payment.status is Status.AWAITING_APPROVAL and explanation and not _is_held(payment):
        lead = f"still needs, by {local_date(payment.deadline_ms)}"
        return awaited_line(explanation, payment.condition, lead)
    is_from_elsewhere = payment.origin is Origin.CHAIN and payment.status in OPEN
    is_in_doubt = payment.perhaps_paid or _is_held(payment) or is_from_elsewhere
    return _awaited_change(payment) or (explanation if is_in_doubt else "")


def _awaited_change(payment: PaymentInfo) -> str:
    """Say what a higher fee or a cancellation waits for, which must not read as if the payment itself waited."""
    is_sent = payment.status in (Status.BROADCAST, Status.CANCELLING) and payment.channel is None
    if not is_sent or payment.request_id is None or payment.perhaps_paid or _is_held(payment):
        return ""
    cancels_signed = [attempt.signed for attempt in payment.attempts if attempt.role is Role.CANCEL]
    change = "its cancellation" if cancels_signed and not any(cancels_signed) else "only a higher fee"
    awaited = one_line(awaited_text(payment.approvals))
    return awaited and f"{change} is not signed yet: {awaited}"


def _purpose(output: Output, payment: PaymentInfo, known: _Known) -> str:
    description = _invoice_description(payment) or _server_description(payment)
    summary = output.amounts(payment.summary) + (f" {foreign(description)}" if description else "")
    if payment.invoice is None and any(_is_claimed(payee, known) for payee in payment.outputs[:1]):
        summary += " (unverified name)"
    return summary + _quoted(payment.note) + _quoted(payment.label)


def _invoice_description(payment: PaymentInfo) -> str:
    return "" if payment.channel is None else payment.channel.description


def _server_description(payment: PaymentInfo) -> str:
    return "" if payment.payee_texts is None else payment.payee_texts.description


def payment_text(
    output: Output, payment: PaymentInfo, *, is_relayed: bool = False, known: _Known = _NOBODY
) -> str:
    """Return everything about one payment, one fact on each line. `is_relayed` means that this is no client."""
    lines = list(_lines(output, payment, known))
    if (
        payment.status in OPEN
        and payment.status is not Status.BROADCAST
        and payment.origin is not Origin.CHAIN
        and not _is_held(payment)
    ):
        where = " on the first device, or the one that started it," if is_relayed else ""
        cancel = f"`assent cancel {payment.id[:12]}`{where} stops it earlier"
        lines.append(("expires", f"{local_date(payment.deadline_ms)}; {cancel}"))
    return "\n".join(f"{name + ':':<10}{text}" for name, text in lines)


def _lines(output: Output, payment: PaymentInfo, known: _Known) -> Iterator[tuple[str, str]]:
    yield "payment", payment.id
    explanation = _awaited_change(payment) or one_line(payment.explanation)
    yield "status", "; ".join(filter(None, (_status(payment), explanation)))
    if (channel := payment.channel) is not None:
        words = f" {foreign(channel.description)}" if channel.description else ""
        yield "pays", f"{output.amounts(msats(channel.amount_msat))} to {channel.payee}{words}"
        fee = (
            f"at most {msats(channel.max_fee_msat)}" if channel.fee_msat is None else msats(channel.fee_msat)
        )
        yield "fee", output.amounts(f"{fee}, through a channel")
        if payment.source not in (None, channel.payee):
            yield "source", f"{payment.source}, whose server sent the invoice"
    for payee in () if payment.channel else payment.outputs:
        yield (
            "pays",
            f"{output.amounts(sats(payee.sats))} to {payee.address or 'a script'}{_payee_words(payee, known)}",
        )
    if (count := len(payment.outputs)) > 1:
        yield (
            "total",
            f"{output.amounts(sats(sum(payee.sats for payee in payment.outputs)))} to {count:,} payees",
        )
    if not payment.outputs:
        yield "purpose", payment.summary
    if _server_description(payment) not in ("", _invoice_description(payment)):
        yield "for", foreign(_server_description(payment))
    yield from delivered_rows(payment)
    facts = {"note": payment.note, "label": payment.label, "key": payment.key, "replaces": payment.replaces}
    yield from ((name, one_line(text)) for name, text in facts.items() if text)
    if payment.invoice is not None:
        swap = {"swap": payment.invoice.swap, "receipt": payment.invoice.preimage}
        yield from ((name, text) for name, text in swap.items() if text)
    origin = one_line(payment.device) or _ORIGINS.get(payment.front_end or payment.origin, payment.origin)
    yield "started", f"{local_date(payment.created_ms)}, from {origin}"
    yield from (("attempt", _attempt(output, attempt)) for attempt in payment.attempts)
    for verdict in payment.approvals:
        yield "approver" if verdict.approver else "node", f"{verdict.node}: {_verdict(verdict)}"
    if payment.request_id is not None:
        number = payment.number or "shown only on the first device, and on the one that started the payment"
        yield "request", f"{payment.request_id[:16]}, verification number {number}"


def _is_held(payment: PaymentInfo) -> bool:
    return payment.condition is PaymentCondition.HELD


def _status(payment: PaymentInfo) -> str:
    stage = stage_of(payment)
    text = _WORDS.get(stage, stage.value)
    if stage is Stage.WAITING:
        text = "waiting for a delay" if payment.condition is PaymentCondition.ONLY_DELAY else text
        refusers = [one_line(said.node) for said in payment.approvals if said.decision == "refuse"]
        return f"{text} (refused by {', '.join(refusers)})" if refusers else text
    if stage is Stage.SWAP_SENT and payment.confirmations:
        return "lockup confirmed, no receipt yet"
    if payment.can_be_mined:
        return f"{text} (can still be mined)"
    if stage in (Stage.CONFIRMED, Stage.FEE_ONLY, Stage.RECEIVED) and not payment.final:
        return f"{text} ({payment.confirmations} of {FINAL_DEPTH} blocks)"
    return f"{text} (not final yet)" if stage in _REVERSIBLE and not payment.final else text


def _attempt(output: Output, attempt: AttemptInfo) -> str:
    state = "broadcast" if attempt.broadcast else "signed" if attempt.signed else "unsigned"
    state = "confirmed" if attempt.confirmations else state
    stopped = "" if attempt.stopped is None or attempt.confirmations else f", given up ({attempt.stopped})"
    fee = f"fee {output.amounts(sats(attempt.fee_sats))}"
    fee += "" if attempt.paid_rate_kvb is None else f" at {rate(attempt.paid_rate_kvb)}"
    refused = f", refused by {one_line(', '.join(attempt.refused_by))}" if attempt.refused_by else ""
    return f"{attempt.txid} ({attempt.role}, {fee}): {state}{stopped}{refused}"


def _verdict(verdict: NodeVerdict) -> str:
    if verdict.decision is None:
        return f"has not answered ({one_line(verdict.reach)})"
    if verdict.approver and LAPSED in verdict.codes:
        return "the approval no longer counts, and can be given again"
    said = with_codes(decided(Decision[verdict.decision.upper()], verdict.codes), verdict.codes)
    return f"{said}; {wait}" if (wait := wait_left(verdict.wait_left_s)) else said


def _quoted(text: str) -> str:
    return f"  “{one_line(text)}”" if text else ""
