"""A bad request gets a JSON error with the right status, and changes nothing."""

from __future__ import annotations

import json
import logging
from dataclasses import replace

import pytest
from worlds.http_api import ApiClient, PaperApi
from worlds.served import FRIEND

from assent._client.tokens.tokens import revoke_token
from assent.http import limits
from assent.http.routes import ROUTES
from cluster.errors import StorageFault
from cluster.protocol.records.client.tokens import Scope

MAINNET = "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"
UNKNOWN = "0" * 32


def order(address: object = FRIEND, sats: object = 10_000, **more: object) -> str:
    return json.dumps({"key": "refused", "outputs": [{"address": address, "sats": sats}], **more})


MALFORMED = [
    *("", "{", "[]", "null", b"\xff", "[" * 100_000, order() + "x"),
    *(order(sats=sats) for sats in (10_000.0, True, "10000", None, 0, -1, 21 * 10**14 + 1, 10**30)),
    *(order(**{field: ""}) for field in ("coins", "leaf", "approve", "again", "key", "replaces", "batch")),
    *(order(fee_rate=rate) for rate in (0, "2", True, float("nan"), 10_001)),
    *(order(key="k" * 129), order(key=7), order(note="n" * 501), order(note="\ud800"), order(within=0)),
    order(outputs=[]),
    order(outputs=[{"address": FRIEND, "sats": 1_000}] * 2_001),
    order(outputs=[{"address": FRIEND, "sats": 10_000, "change": True}]),
    order().replace('"sats": 10000', '"sats": 10000, "sats": 20000'),
    order().replace('"sats": 10000', '"sats": 10000, "s\\u0061ts": 20000'),
    order().replace('"key": "refused", ', ""),
]

UNPAYABLE = [
    (order(MAINNET), "invalid-address"),
    (order(FRIEND[:-1] + "q"), "invalid-address"),
    (order("lnbcrt10u1" + "q" * 200), "invalid-address"),
    (order(f"bitcoin:{FRIEND}?amount=1"), "amounts-differ"),
    (order(sats=100), "dust-output"),
    (order(sats=3_000_000), "insufficient-funds"),
    (order(key="a\nb"), "invalid-key"),
    (order(fee_rate=2, within=3), "invalid-fee-rate"),
    (order(fee_rate=2.0001), "invalid-fee-rate"),
    (order(replaces="no such key"), "unknown-payment"),
]

QUERIES = [
    *(
        "payments?" + query
        for query in ("x=1", "limit=1&limit=1", "limit=0", "limit=1.0", "limit=+1", "limit")
    ),
    *("payments?" + query for query in ("limit=201", "status=paid", "before=abc", "key=", "key=%ff")),
    *(f"payments?before={UNKNOWN[1:]}%0a", "events?wait=61", "events?wait=-1", "balance?wallet=other"),
]


def test_bad_input_is_refused_and_changes_nothing(api: PaperApi, client: ApiClient) -> None:
    head = api.log_head()
    for body in MALFORMED:
        assert client.post("payments", body).error == (400, "invalid-body"), body[:200]
    for body, code in UNPAYABLE:
        assert client.post("payments", body).error == (422, code), body
    for path in QUERIES:
        assert client.get(path).error == (400, "invalid-query"), path
    assert client.post("payments?batch=true", order()).error == (400, "invalid-query")
    assert client.post("addresses", {"key": "a\0"}).error == (422, "invalid-key")
    assert client.get("payments", before=UNKNOWN).error == (422, "unknown-payment")
    assert client.get("events", after="yesterday").error == (400, "invalid-cursor")
    assert client.get("events", after="0123456789abcdef-1").error == (410, "cursor-expired")
    assert (api.log_head(), [type(event).__name__ for event in api.logged]) == (head, ["HttpListening"])


def test_a_path_needs_a_route_a_wallet_and_a_whole_id(client: ApiClient) -> None:
    payment_id = client.pay("named")["payment"]["id"]
    for path in ("/", "/v1/wallets/", "balance/", "/v2/wallets"):
        assert client.get(path).error == (404, "unknown-route")
    wrong = client.request("DELETE", "payments")
    assert (wrong.error, wrong.headers["allow"]) == ((405, "wrong-method"), "POST, GET")
    assert replace(client, wallet="other").pay("lost").error == (404, "unknown-wallet")
    for name in (payment_id[:12], payment_id.upper(), "named", UNKNOWN):
        assert client.get(f"payments/{name}").error == (404, "unknown-payment")
        assert client.post(f"payments/{name}/cancel").error == (404, "unknown-payment")
    assert client.payment(payment_id)["status"] == "queued"


def test_each_route_needs_a_valid_token_with_its_own_scope(
    api: PaperApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "_BURST_S", 100)
    valid, revoked = api.client(), api.client()
    assert revoked.get("balance").status == 200
    revoke_token(api.datadir, revoked.token)
    forged = valid.token[:-1] + ("1" if valid.token.endswith("0") else "0")
    lacking = {scope: api.client(*(set(Scope) - {scope})) for scope in Scope}
    head = api.log_head()
    assert {route.path for route in ROUTES if not route.needs_token} == {"/healthz", "/openapi.json"}
    assert {route.path for route in ROUTES if route.needs_token and not route.scope} == {"/v1/wallets"}
    for route in (route for route in ROUTES if route.needs_token):
        path = route.path.format(name=valid.wallet, id=UNKNOWN, channel=UNKNOWN * 2, hash=UNKNOWN * 2)
        for token, code in (
            ("", "missing-token"),
            (forged, "invalid-token"),
            (revoked.token, "token-revoked"),
        ):
            answer = replace(valid, token=token).request(route.method, path, order())
            assert (answer.error, answer.headers["www-authenticate"][:6]) == ((401, code), "Bearer")
        if route.scope:
            assert lacking[route.scope].request(route.method, path, order()).error == (403, "missing-scope")
    assert api.log_head() == head
    assert {route.scope for route in ROUTES if route.method == "POST"} == {Scope.PAY, Scope.RECEIVE}


def test_too_many_requests_stop_only_their_sender(pocket, monkeypatch: pytest.MonkeyPatch) -> None:
    clock = type("Clock", (), {"now_s": 0.0, "monotonic": lambda self: self.now_s})()
    monkeypatch.setattr(limits, "time", clock)
    with PaperApi(pocket).running(requests_per_second=2) as api:
        eager, other, stranger = api.client(), api.client(max_queued=1), ApiClient(api.port, "guess")
        head = api.log_head()
        assert [stranger.get("/v1/wallets").status for _ in range(41)] == [401] * 40 + [429]
        assert [eager.get("/v1/wallets").status for _ in range(4)] == [200] * 4
        refused = eager.pay("eager")
        assert (refused.error, refused.headers["retry-after"], api.log_head()) == (
            (429, "rate-limited"),
            "1",
            head,
        )
        assert stranger.get("/openapi.json").status == 200
        assert other.pay("other").status == 201
        assert other.pay("one too many").error == (429, "too-many-queued")
        clock.now_s += 1
        assert eager.pay("eager").status == 201


@pytest.mark.parametrize(
    ("error", "status", "logged"),
    [(KeyError("s3cret"), 500, "unexpected KeyError"), (StorageFault("/data: disk full"), 503, "disk full")],
)
def test_a_fault_after_the_commit_is_not_reported_as_a_refusal(
    api: PaperApi,
    client: ApiClient,
    caplog: pytest.LogCaptureFixture,
    error: Exception,
    status: int,
    logged: str,
) -> None:
    def fail(*_: object) -> None:
        raise error

    caplog.set_level(logging.INFO)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("assent._client.payments.programs.accepting.payment_info", fail)
        answer = client.pay(f"s3cret {status}")
    assert answer.error[0] == status
    assert "repeat it" in answer["message"]
    assert not any(word in answer["message"] for word in ("s3cret", "/data"))
    log = caplog.text + "\n".join(event.describe() for event in api.logged)
    assert logged in log
    assert not any(word in log for word in ("s3cret", client.token, "/v1/"))
    assert client.pay(f"s3cret {status}").status == 200
