"""A round trip ends for the right reason when another process acts at the same moment."""

import time
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from worlds.codes import has_code

from assent._client.airgap.watching import CarriedPayment
from assent._client.payments.commands.command import PaymentCommand
from assent.cli.offline import round_trip
from cluster.errors import Refused


def test_a_withdrawal_between_two_looks_is_not_blamed_on_the_nodes(monkeypatch):
    is_signed = Mock(side_effect=[False, Refused("withdrawn", code="payment-withdrawn")])
    trip = round_trip.RoundTrip(Mock(), Mock(), Path(), bytes(32), (), "", is_signed=is_signed)
    trip._was_approved = True
    monkeypatch.setattr(round_trip, "own_request", lambda *_: SimpleNamespace(state="open"))
    monkeypatch.setattr(round_trip, "obstacle", lambda *_: "this node refuses")
    with pytest.raises(Refused, check=has_code("payment-withdrawn")):
        trip._check()


def test_after_the_trip_the_wallet_service_has_time_to_fetch_the_signature(monkeypatch):
    command = PaymentCommand(Mock(), Mock(), wait_s=0)
    monkeypatch.setattr(PaymentCommand, "settle", lambda self, *_, **__: self.deadline)
    started = time.monotonic()
    assert CarriedPayment(command, Mock()).finish() > started + 5
