"""`assent offline carry` and `assent pay --offline --out`: a payment's round trip in one command."""

from __future__ import annotations

import shlex
from pathlib import Path

from assent._client.airgap.answers import SignedByOffline
from assent._client.airgap.payments import find_wanted
from assent._client.airgap.relay import Relay
from assent._client.airgap.watching import CarriedPayment
from assent._client.paying import start_payment
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.following import at_repeated
from assent._client.payments.commands.other_half import check_invoice_half
from assent._client.payments.order import Order
from assent._client.payments.planning.plan import following
from assent._client.payments.results.results import PaymentResult
from assent._device.airgap.trip_checks import own_request
from assent._device.inbox.request_prefix import request_prefix
from assent.cli.common.call import Call
from assent.cli.common.one_passphrase import OnePassphrase
from assent.cli.drive.removable_media import check_folder
from assent.cli.money.paying import paying
from assent.cli.money.results import print_payment
from assent.cli.offline.broadcast import finish_payment
from assent.cli.offline.round_trip import RequestOver, RoundTrip
from assent.node import Node
from cluster.errors import ChainError, NoQuorum, Refused, UsageError, one_line
from cluster.process.settings.config import read_config
from cluster.protocol.records.client.payments import Origin

__all__ = ["carry_request", "pay_by_folder", "prepared"]


def prepared(call: Call, folder: Path) -> OnePassphrase:
    """Check that a round trip can start here, and return the call with which to make it."""
    check_folder(folder)
    if read_config(call.locate()).role == "node":
        Node(call.locate()).require_running()
    return OnePassphrase.of(call)


def pay_by_folder(call: Call, command: PaymentCommand, order: Order, folder: Path) -> PaymentResult:
    """Start a payment, or resume the one that the order repeats, and make its round trip through `folder`."""
    command.bill = order
    check_invoice_half(command, order)
    with at_repeated(command, order) as holder:
        payment = CarriedPayment(holder, start_payment(holder, order))
        if isinstance(requested := payment.request(), PaymentResult):
            return requested
        trip = _trip(call, _relay(call, holder), folder, requested, ())
        trip.is_requester = True
        return _pay(trip, payment)


def carry_request(call: Call, typed_id: str, folder: Path, signers: tuple[str, ...]) -> None:
    """Make the round trip of an open request. Broadcast its transaction if this device's client requested it."""
    call = prepared(call, folder)
    prefix = request_prefix(call.locate(), typed_id)
    if (attempt := find_wanted(call.locate("client"), prefix)) is None:
        _carry_for_another(call, prefix, folder, signers)
        return
    with paying(call, attempt.wallet, wait_s=0, confirms=False) as command:
        command.note_stored(attempt.payment_id, was_paid=attempt.was_broadcast)
        payment = CarriedPayment(command, following(command.wallet, attempt.payment_id, attempt.txid))
        info = None if payment.is_signed() else command.info()
        if info is None or info.request_id is None:
            result = payment.finish()
        else:
            request_id = bytes.fromhex(info.request_id)
            trip = _trip(call, _relay(call, command), folder, request_id, signers)
            trip.is_requester = info.origin is Origin.TERMINAL  # a phone or a program may be a thief's
            result = _pay(trip, payment)
        print_payment(call.output, result)


def _carry_for_another(call: Call, prefix: str, folder: Path, signers: tuple[str, ...]) -> None:
    if (request := own_request(call.locate(), prefix)) is None:
        raise UsageError(
            f"this device knows no request {prefix[:16]}; `assent offline export` lists the open ones",
            code="unknown-id",
        )
    try:
        signed = _run(
            _trip(call, Relay.through_node(call.locate()), folder, bytes.fromhex(request.id), signers)
        )
    except RequestOver as over:
        ended = own_request(call.locate(), request.id)
        if ended is None or ended.state not in ("final", "may-be-signed"):
            raise NoQuorum(str(over), code="request-closed") from None
        call.output.give({"state": "final", "request_id": request.id, "txid": request.txid}, str(over))
    else:
        finish_payment(call, signed, was_broadcast=False)


def _relay(call: Call, command: PaymentCommand) -> Relay:
    is_node = read_config(call.locate()).role == "node"
    return Relay.through_node(call.locate()) if is_node else Relay.through_client(command.unlock())


def _trip(call: Call, relay: Relay, folder: Path, request_id: bytes, signers: tuple[str, ...]) -> RoundTrip:
    words = ["assent", "offline", "carry", request_id.hex()[:16], "--out", str(folder)]
    for index, name in enumerate(signers):
        words += ["--with" if index else "--to", name]
    return RoundTrip(OnePassphrase.of(call), relay, folder, request_id, signers, one_line(shlex.join(words)))


def _pay(trip: RoundTrip, payment: CarriedPayment) -> PaymentResult:
    trip.is_signed = payment.is_signed
    try:
        _run(trip)
    except RequestOver as over:
        trip.call.output.talk(f"No round trip is needed any more: {over}")
    return payment.finish()


def _run(trip: RoundTrip) -> SignedByOffline:
    """Make a round trip, and delete its files once they are of no more use."""
    trip.call.output.interruption_advice = f"nothing was undone; to go on, run `{trip.resume}`"
    try:
        signed = trip.run()
    except RequestOver:
        trip.remove_files()
        raise
    except (Refused, NoQuorum, ChainError) as error:
        if error.code not in ("not-confirmed", "refused-by-nodes"):  # these can be taken back
            trip.remove_files()
        raise
    trip.remove_files()
    return signed
