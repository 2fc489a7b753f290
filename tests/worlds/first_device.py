"""A first device that may be compromised: it answers a phone with whatever drafts a test gives it."""

from __future__ import annotations

import time

from msgspec.structs import replace

from cluster.protocol.records.client.payment_terms import Origin, PaymentKind, Status
from cluster.protocol.requests.service import wallet_payloads as new
from cluster.protocol.requests.service.payment_results import PaymentInfo
from cluster.protocol.requests.service.phone_requests import read_phone_request, write_result

PAYMENT = PaymentInfo(
    id="ab" * 16, key=None, kind=PaymentKind.PAY, status=Status.AWAITING_APPROVAL, reason=None, explanation="",
    final=False, confirmations=0, txid=None, summary="", outputs=(), note="", origin=Origin.DEVICE, device="phone",
    created_ms=0, deadline_ms=0, replaces=None, attempts=(), approvals=(), request_id=None, number=None,
)  # fmt: skip


class Drafts:
    """Returns `psbts` in turn as drafts, and accepts each. `wishes` lists what it was asked."""

    def __init__(self, home, *psbts: bytes) -> None:
        self.world, self._left, self.wishes = home.world, iter(psbts), []
        self.payment, self.deadline_s = PAYMENT, int(time.time()) + 86_400

    async def __call__(self, question: bytes) -> bytes:
        wish = read_phone_request(question, self.world.roster)[1].wish
        self.wishes.append(wish)
        return write_result(self.result(wish), question, self.world.keys["client"].identity())

    def result(self, wish):
        match wish:
            case new.DraftTransfer():
                return new.Drafted(bytes(16), next(self._left), None, 0, self.deadline_s, ())
            case new.DraftCancel():
                drafted = new.Drafted(bytes(16), next(self._left), self.payment, 0, self.deadline_s, ())
                self.payment = replace(self.payment, status="cancelling" if drafted.psbt else "withdrawn")
                return drafted
        return new.Accepted(self.payment)
