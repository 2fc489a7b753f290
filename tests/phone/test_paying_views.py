"""The phone's screens for the balance, receiving, paying and cancelling, with scripted answers of the first device."""

from __future__ import annotations

import time
from collections.abc import Callable

import pytest
from handset.viewer import Look, Viewer
from msgspec.structs import replace
from worlds.btcd import MINER
from worlds.first_device import PAYMENT

from cluster.errors import PeerError
from cluster.phone.first_device import OverviewRecord, _overview_facts, payment_facts
from cluster.requests.wallet_payloads import Funds, OutputShown, Overview, TransactionShown, VerdictShown

pytestmark = pytest.mark.slow

NOW_S = int(time.time())
VERDICTS = {"phone": "approve", "home": "ask", "offline": "refuse"}
RENT = replace(
    PAYMENT, outputs=(OutputShown(MINER, 600_000, "Landlord"),), note="Rent <b>January</b>", number="158243",
    created_ms=NOW_S * 1000, deadline_ms=(NOW_S + 86_400) * 1000, request_id="cd" * 32,
    approvals=tuple(VerdictShown(node, "online", decision, ()) for node, decision in VERDICTS.items()),
)  # fmt: skip
DRAFT = {
    "spend": "ef" * 32, "wallet": "savings", "payments": [{"to": MINER, "amount_sats": 600_000}], "invoices": [],
    "sent_sats": 600_000, "fee_sats": 310, "change_sats": 99_690, "warnings": [], "notices": [], "paid_s": 0,
    "note": "Rent", "earlier": None,
}  # fmt: skip


def test_a_payment_is_followed_by_its_real_status_and_cancelled(
    handler: Callable[..., Viewer], looked: Look
) -> None:
    at, payments = handler(), [RENT]
    at.worker.acts |= {
        "draft": lambda **_: DRAFT,
        "pay": lambda **_: {"id": "", "payment": RENT.id},
        "payment": lambda **_: payment_facts(payments[-1]),
        "draft-cancel": lambda **_: {**DRAFT, "on_chain": True, "earlier": payment_facts(payments[-1])},
    }
    at.phone.press("Pay")
    at.phone.type("To", MINER)
    at.phone.type("Note", "Rent")
    looked(at.phone, "pay")
    at.phone.press("Show the payment")
    at.phone.sees("Pay this?")
    assert [said["note"] for said in at.worker.said if said["act"] == "draft"] == ["Rent"]
    looked(at.phone, "pay-review")
    at.phone.press("Pay with face")
    at.phone.sees("It waits for approval")
    shown = "".join(at.phone.text.split())
    for part in (
        RENT.number,
        "Approvedphone",
        "Refusedoffline",
        "Noansweryethome",
        "<b>",
    ):
        assert part in shown
    looked(at.phone, "progress")
    payments.append(replace(RENT, status="signed", txid="12" * 32))
    at.phone.reads("may not have reached the network")
    at.phone.press("Cancel this payment")
    at.phone.reads("A miner may still confirm")
    looked(at.phone, "cancel")
    payments.append(replace(RENT, status="cancelling"))
    at.phone.press("Cancel it with face")
    at.phone.sees("It is being cancelled")


def test_a_second_equal_payment_is_asked_for_explicitly(handler: Callable[..., Viewer], looked: Look) -> None:
    at = handler()
    repeat = {
        "spend": "00",
        "wallet": "savings",
        "notices": [],
        "earlier": payment_facts(replace(RENT, status="broadcast")),
    }
    at.worker.acts["draft"] = lambda again=False, **_: DRAFT if again else repeat
    at.phone.press("Pay")
    at.phone.press("Show the payment")
    at.phone.sees("This was paid already")
    looked(at.phone, "paid-already")
    at.phone.press("Pay a second time")
    at.phone.sees("Pay this?")


def test_the_balance_has_its_parts_and_a_refused_payment_is_not_shown_as_spent(
    handler: Callable[..., Viewer],
    looked: Look,
) -> None:
    at, deposit = (
        handler(),
        TransactionShown("34" * 32, 2_000_000, None, 101, NOW_S, "confirmed", "salary", ""),
    )
    refused = replace(RENT, status="failed", reason="refused")
    overview = Overview(
        Funds(1_200_000, 700_000, 50_000, 100_000, 0, 0, 0), 110, NOW_S, "", (refused,), (deposit,), 0
    )
    at.worker.acts["holdings"] = lambda **_: _overview_facts(OverviewRecord(NOW_S * 1000, overview))
    at.worker.acts["payment"] = lambda **_: payment_facts(refused)
    at.phone.press("History")
    at.phone.reads("not paid")
    shown = "".join(at.phone.text.split())
    assert "Reservedbypayments700000satUnconfirmed50000satFrozen100000sat" in shown
    assert "−" not in shown
    looked(at.phone, "money")
    at.phone.press("Details")
    at.phone.reads("Too many devices refused it. It can still be mined")


def test_each_address_comes_from_the_first_device(handler: Callable[..., Viewer], looked: Look) -> None:
    at, indexes = handler(), [7, 3]

    def hand_out(**_: object) -> object:
        if not indexes:
            raise PeerError("the first device does not answer")
        return {"index": indexes.pop(), "is_reserved": True}

    at.worker.acts["new-address"] = hand_out
    for button, index in (("Receive", 3), ("Another address", 7)):
        at.phone.press(button)
        at.phone.reads(at.worker.ask({"do": "receive", "wallet": "savings", "index": index})["address"])
    looked(at.phone, "receive")
    at.phone.press("Another address")
    at.phone.reads("No new address was handed out")
    looked(at.phone, "receive-unreachable")
    at.phone.press("Show one that may be used")
    at.phone.reads("somebody else may get it too")
    looked(at.phone, "receive-unreserved")
