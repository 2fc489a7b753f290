# tier: quick
"""Payments, addresses and events over HTTP, with the service's worker and simulated nodes."""

from __future__ import annotations

import csv
import io
from collections.abc import Iterator
from types import SimpleNamespace

import pytest
from worlds.homely import Home
from worlds.http_api import ApiClient, PaperApi
from worlds.paper_service import ServedPocket
from worlds.served import FRIEND
from worlds.suppliers import ACME

from cluster.admin.control.payee_requests import PayeeNames


@pytest.fixture
def pocket(
    home: Home, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Iterator[ServedPocket]:
    pocket = ServedPocket(home, monkeypatch, capsys)
    pocket.earn(1_000_000, 2_000_000)
    pocket("balance")
    with pocket.serving():
        yield pocket


def serve_until(pocket: ServedPocket, client: ApiClient, payment_id: str, status: str) -> dict:
    assert pocket.serve(60, lambda: client.payment(payment_id)["status"] == status), client.payment(
        payment_id
    )
    return client.payment(payment_id)


def paid_sats(pocket: ServedPocket) -> list[int]:
    """Return the small amounts in the mempool, which are not change."""
    return sorted(sats for tx in pocket.node.pool.values() for _, sats in tx.pays if sats < 100_000)


def test_a_key_pays_once_and_the_events_and_the_books_agree(pocket: ServedPocket, client: ApiClient) -> None:
    cursor = client.get("events")["cursor"]
    outputs = [{"address": f"bitcoin:{FRIEND}?amount=0.0002&label=Acme", "sats": 20_000}]
    order = {"key": "once", "outputs": outputs, "note": "May", "fee_rate": 2.5}
    first = client.post("payments", order)
    assert (first.status, first["outcome"], first["payment"]["status"]) == (201, "pending", "queued")
    assert first["payment"]["outputs"] == [{"address": FRIEND, "sats": 20_000, "name": "Acme"}]
    payment_id = first["payment"]["id"]

    sent = serve_until(pocket, client, payment_id, "broadcast")
    assert (sent["origin"], sent["note"], sent["attempts"][0]["rate_kvb"]) == ("token", "May", 2_500)
    assert paid_sats(pocket) == [20_000]
    pocket.node.confirm()
    serve_until(pocket, client, payment_id, "confirmed")

    again = client.post("payments", order)
    assert (again.status, again["outcome"], again["payment"]["id"]) == (200, "already_paid", payment_id)
    assert client.pay("once", 20_001).error == (409, "key-reused")
    assert client.pay("twice", replaces="once").error == (409, "already-paid")
    assert client.post(f"payments/{payment_id}/cancel").error == (409, "already-paid")
    assert client.post(f"payments/{payment_id}/bump", {"fee_rate": 9}).error == (
        409,
        "no-unconfirmed-payment",
    )

    events = [
        e for e in client.get("events", after=cursor)["events"] if (e["payment"] or {}).get("key") == "once"
    ]
    assert (events[0]["type"], events[-1]["type"]) == ("payment.queued", "payment.confirmed")
    export = client.get("export.csv")
    assert export.headers["content-type"] == "text/csv; charset=utf-8"
    rows = list(csv.DictReader(io.StringIO(export.body.decode("utf-8-sig"))))
    assert [row["txid"] for row in rows if row["key"] == "once"] == [sent["txid"]]
    left_sats = 3_000_000 - 20_000 - sent["attempts"][0]["fee_sats"]
    assert (
        client.get("balance")["available_sats"]
        == sum(c["sats"] for c in client.get("coins")["coins"])
        == left_sats
    )


def test_a_bump_and_a_cancellation_can_be_repeated(
    api: PaperApi, pocket: ServedPocket, client: ApiClient
) -> None:
    payment_id = client.pay("repeated")["payment"]["id"]
    bump, cancel = f"payments/{payment_id}/bump", f"payments/{payment_id}/cancel"
    assert client.post(bump, {"fee_rate": 5}).error == (409, "payment-queued")
    serve_until(pocket, client, payment_id, "broadcast")
    assert client.post(bump, {"fee_rate": 2.1}).error == (422, "replacement-fee-too-low")
    assert api.client().post(bump, {"fee_rate": 5}).error == (403, "not-your-payment")
    assert api.client().post(cancel).error == (403, "not-your-payment")

    def repeat(path: str, body: dict) -> list[tuple[str, int]]:
        head, answer = api.log_head(), client.post(path, body)
        assert (answer.status, api.log_head()) == (200, head), answer
        return [(attempt["role"], attempt["rate_kvb"]) for attempt in answer["payment"]["attempts"]]

    assert client.post(bump, {"fee_rate": 5}).status == 200
    assert repeat(bump, {"fee_rate": 5}) == [("pay", 2_000), ("bump", 5_000)]
    assert pocket.serve(60, lambda: client.payment(payment_id)["attempts"][1]["broadcast"])
    assert len(repeat(bump, {"fee_rate": 5})) == 2

    assert client.post(cancel)["payment"]["status"] == "cancelling"
    assert len(repeat(cancel, {})) == 3
    assert pocket.serve(60, lambda: not paid_sats(pocket))
    assert len(repeat(cancel, {})) == 3
    pocket.node.confirm()
    serve_until(pocket, client, payment_id, "cancelled")
    assert len(repeat(cancel, {})) == 3


def test_without_a_backend_only_new_drafts_fail(
    api: PaperApi, pocket: ServedPocket, client: ApiClient
) -> None:
    sent_id = client.pay("sent")["payment"]["id"]
    serve_until(pocket, client, sent_id, "broadcast")
    pocket.node.away = True
    preview = {"outputs": [{"address": FRIEND, "sats": 10_000}]}
    head = api.log_head()
    for path, body in (("previews", preview), (f"payments/{sent_id}/cancel", {})):
        answer = client.post(path, body)
        assert (answer.error, answer.headers["retry-after"]) == ((503, "backend-unreachable"), "1")
    assert api.log_head() == head

    queued_id = client.pay("withdrawn")["payment"]["id"]
    assert client.pay("too early", replaces="withdrawn").error == (409, "payment-still-open")
    for _ in range(2):
        answer = client.post(f"payments/{queued_id}/cancel")
        assert (answer.status, answer["outcome"], answer["payment"]["status"]) == (
            200,
            "not_paid",
            "withdrawn",
        )
    assert client.pay("withdrawn")["outcome"] == "not_paid"
    assert client.pay("retried", replaces="withdrawn")["payment"]["replaces"] == queued_id


def test_a_preview_has_the_fee_and_the_verdicts_and_stores_nothing(api: PaperApi, client: ApiClient) -> None:
    head = api.log_head()
    preview = client.post("previews", {"outputs": [{"address": FRIEND, "sats": 10_000}], "fee_rate": 3})
    assert preview["fee_sats"] == 3 * preview["vsize"]
    assert [verdict["decision"] for verdict in preview["verdicts"]] == ["approve"] * 3
    assert api.log_head() == head


def test_a_links_message_is_the_note_and_its_unused_parts_are_warnings(client: ApiClient) -> None:
    outputs = [{"address": f"bitcoin:{FRIEND}?message=Order%2012&pj=x", "sats": 20_000}]
    [warning] = client.post("previews", {"outputs": outputs, "fee_rate": 3})["warnings"]
    assert "`pj`" in warning
    queued = client.post("payments", {"key": "linked", "outputs": outputs, "fee_rate": 3})
    assert (queued["payment"]["note"], queued["warnings"]) == ("Order 12", [warning])
    noted = client.post("payments", {"key": "noted", "outputs": outputs, "fee_rate": 3, "note": "May"})
    assert noted["payment"]["note"] == "May"
    assert "Order 12" in noted["warnings"][0]


def test_only_a_token_that_may_read_sees_the_labels_of_a_preview(pocket: ServedPocket, api: PaperApi) -> None:
    for coin in pocket("coins")["coins"]:
        pocket("label", coin["coin"], "customer 7")
    order = {"outputs": [{"address": FRIEND, "sats": 10_000}], "fee_rate": 3}
    assert api.client().post("previews", order)["labels"] == ["customer 7"]
    assert api.client("pay").post("previews", order)["labels"] == []


def test_a_signed_batch_is_listed_by_member_and_cancelled_whole(
    pocket: ServedPocket, client: ApiClient
) -> None:
    ids = [client.pay(f"member {n}", 10_000 + n, batch=True)["payment"]["id"] for n in range(3)]
    assert client.post(f"payments/{ids[2]}/cancel")["payment"]["status"] == "withdrawn"
    pocket.skip(0.02)
    batch_id = serve_until(pocket, client, ids[0], "broadcast")["batch"]
    assert (len(pocket.node.pool), paid_sats(pocket)) == (1, [10_000, 10_001])
    assert client.payment(batch_id)["members"] == 2
    assert [payment["id"] for payment in client.get("payments", limit=3)["payments"]] == ids[::-1]
    assert [payment["id"] for payment in client.get("payments", status="broadcast")["payments"]] == ids[1::-1]

    assert len(client.post(f"payments/{ids[0]}/bump", {"fee_rate": 6})["payment"]["attempts"]) == 2
    assert client.post(f"payments/{ids[0]}/cancel").error == (409, "cancel-whole-batch")
    assert client.post(f"payments/{batch_id}/cancel").status == 200
    assert client.payment(ids[1])["status"] == "cancelling"


def test_an_address_belongs_to_its_key_and_its_deposit_names_it(
    pocket: ServedPocket, client: ApiClient
) -> None:
    first, again, other = (client.post("addresses", {"key": key, "label": "Order"}) for key in "aab")
    assert (first.status, again.status, other.status) == (201, 200, 201)
    assert first["address"] == again["address"] != other["address"]
    pocket.node.confirm(pocket.node.tx([], [(pocket.own(first["index"]), 70_000)]))
    pocket("balance")
    deposits = [event["deposit"] for event in client.get("events", limit=1000)["events"] if event["deposit"]]
    assert [(d["address"], d["label"], d["sats"]) for d in deposits if d["key"] == "a"] == [
        (first["address"], "Order", 70_000)
    ]


def test_a_preview_says_who_is_paid_and_a_listed_name_needs_its_address(pocket, client, monkeypatch) -> None:
    node = SimpleNamespace(_call=lambda *_: PayeeNames({ACME: "acme"}))
    monkeypatch.setattr("assent._client.addresses.payee_names._own_node", lambda _: node)
    output = {"address": FRIEND, "sats": 12_345, "name": "Acme"}
    assert client.post("payments", {"key": "moved", "outputs": [output]}).error == (422, "payee-name-taken")
    moved = {"outputs": [{**output, "new_address": True}], "fee_rate": 2}
    [payee] = client.post("previews", moved)["payees"]
    assert (payee["namesake"]["to"], payee["said_to_have_moved"]) == (ACME, True)
    unknown = {"key": "refill", "outputs": [{"address": "wallet:hot", "sats": 12_345}]}
    assert client.post("payments", unknown).error == (422, "unknown-payee")
