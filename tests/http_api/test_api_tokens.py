"""What one token's mistakes or thief must not do to the owner and to other programs."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from threading import Event

import pytest
from worlds.http_api import Answer, ApiClient, PaperApi
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket
from worlds.waiting import PATIENCE_S

from assent._client.tokens.tokens import revoke_token
from assent.http import app


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys) -> Iterator[QueuePocket]:
    """A wallet whose nodes ask their owners."""
    pocket = QueuePocket(
        a_home(tmp_path, policy=POLICY.replace("then: approve", "then: ask")), monkeypatch, capsys
    )
    pocket.earn(1_000_000, 2_000_000)
    pocket("balance")
    with pocket.serving():
        yield pocket


def requested(pocket: QueuePocket, client: ApiClient, key: str, sats: int = 10_000) -> dict:
    payment_id = client.pay(key, sats)["payment"]["id"]
    pocket.serve(2)
    return client.payment(payment_id)


def test_only_the_token_that_started_a_payment_gets_its_number(
    api: PaperApi, pocket: QueuePocket, client: ApiClient
) -> None:
    payment, other = requested(pocket, client, "mine"), api.client()

    def numbers(caller: ApiClient) -> set[str | None]:
        [listed] = caller.get("payments")["payments"]
        return {p["number"] for p in (listed, caller.payment(payment["id"]), caller.pay("mine")["payment"])}

    assert (numbers(client), numbers(other)) == ({pocket.info("mine").number}, {None})
    assert payment["number"] is not None


def test_a_request_that_began_before_the_revocation_changes_nothing(
    api: PaperApi, client: ApiClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    body, is_admitted, check_scope = json.dumps({"key": "late"}).encode(), Event(), app._check_scope
    monkeypatch.setattr(app, "_check_scope", lambda *given: (check_scope(*given), is_admitted.set()))
    with closing(HTTPConnection("127.0.0.1", api.port, timeout=PATIENCE_S)) as connection:
        headers = {"authorization": f"Bearer {client.token}", "content-length": str(len(body))}
        connection.request("POST", client.path("addresses"), None, headers)
        assert is_admitted.wait(PATIENCE_S)
        revoke_token(api.datadir, client.token)
        head = api.log_head()
        connection.send(body)
        answer = Answer.of(connection.getresponse())
    assert (answer.status, api.log_head()) == (401, head)
