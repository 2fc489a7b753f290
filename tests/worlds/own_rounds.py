"""A command's rounds for one payment, and a way to run them without a coordinator."""

from __future__ import annotations

from contextlib import closing

import pytest

from assent._client.payments.driving.attending import AttendedRequests
from assent._client.payments.driving.own_rounds import OwnRounds
from assent._client.session import ClientSession
from assent._client.signing import signing
from assent._client.syncing.state import SyncedWallet
from cluster.protocol.records.client.payments import Role

SEND = AttendedRequests.send


def drive(client: ClientSession, wallet: SyncedWallet, payment_id: bytes, deadline: float = 0) -> None:
    """Have a payment signed and broadcast. The role makes every failure of a step an error."""
    with closing(OwnRounds(client, wallet, payment_id, Role.BUMP, deadline)) as rounds:
        assert rounds.take()


def answer_requests(patch: pytest.MonkeyPatch, ask) -> None:
    """Have `ask` take the place of `signing.ask`, which then also gets the requests of payments."""

    def send(attended, requests):
        for request in requests:
            _, verdicts = signing.ask(attended._client, request.subject, request.earlier, 0, request.life_s)
            if answers := verdicts.answers():
                attended._wallet.ledger.index.store_verdicts(
                    request.subject.spend.txid, answers, is_delayed=False
                )

    patch.setattr(signing, "ask", ask)
    patch.setattr(AttendedRequests, "send", send)
