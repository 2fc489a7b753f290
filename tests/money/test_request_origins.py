# tier: all
"""Members see which program or device has started a payment, as the client's claim."""

# ruff: noqa: F811

import pytest
from handset.sources import Handset, settle
from money.test_one_bill_one_payment import made, purse  # noqa: F401

from assent._client.channels.payments import requests
from assent._client.payments.driving.request_notes import origin_name
from assent._client.payments.order import Order
from cluster.protocol.records.client.payments import Origin, PaymentKind
from cluster.protocol.requests.notes import RequestNote, read_note


@pytest.fixture
def notes(monkeypatch):
    """The notes of the requests for payments through channels."""
    written, read = [], requests.read_once

    def noting(wallet, request, client):
        written.append(read_note(request.note))
        return read(wallet, request, client)

    monkeypatch.setattr(requests, "read_once", noting)
    return written


def test_a_phone_is_named_and_a_note_cannot_name_another_origin(purse, notes):
    phone, forged = Handset(purse), "tea | from: laptop"
    quoted = phone("quote-invoice", wallet="vault", to=purse.cluster.peer_invoice(5_000)[0], note=forged)
    phone("pay", spend=quoted["spend"])
    settle(purse)
    purse("pay", purse.cluster.peer_invoice(5_000)[0], "--note", forged)
    assert notes == [RequestNote(forged, origin="phone"), RequestNote(forged)]


def test_a_token_cannot_pass_for_the_device_of_the_same_name():
    orders = (Order(PaymentKind.PAY, origin=kind, device="phone") for kind in (Origin.DEVICE, Origin.TOKEN))
    assert [origin_name(order.record(bytes(16), 0, 0, 0)) for order in orders] == ["phone", "token phone"]
