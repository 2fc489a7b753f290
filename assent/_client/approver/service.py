"""Let an approver read payments from the first device's wallet service. Its answers are only that device's word."""

from __future__ import annotations

from assent._client.approver.calling import call_service
from assent._client.approver.reading import fetch_wallets
from assent._client.payments.results.results import PaymentInfo
from assent._client.payments.wording import short_id_advice
from cluster.admin.facts import called
from cluster.errors import PeerError, UsageError
from cluster.process.device_connection import PersonConnection
from cluster.protocol.requests.service.bounds import MAX_LISTED
from cluster.protocol.requests.service.phone_requests import expect
from cluster.protocol.requests.service.wallet_payloads import GetPayments, PaymentList
from policy.profile.wording import shown

__all__ = ["read_payments"]

_MAX_NAME_CHARS = 128


def read_payments(
    connection: PersonConnection, wallet: str, name: str, most: int = 0
) -> tuple[list[PaymentInfo], str]:
    """Return the payment `name`, or else the newest `most` and the open ones; and the chain backend's fault, or "".

    Without `wallet`, a named payment is looked for in every wallet.

    Raises:
        UsageError: there is no such payment.
        PeerError: the wallet service does not answer.
    """
    unknown = UsageError(
        f"there is no payment with the id, txid or key '{shown(name, 128)}'{short_id_advice(name)}",
        code="unknown-payment",
    )
    if len(name) > _MAX_NAME_CHARS or not name.isprintable():
        raise unknown
    known = fetch_wallets(connection)
    for each in known if name and not wallet else [called(wallet, known)]:
        wish = GetPayments(name, min(most, MAX_LISTED), sync=not name)
        try:
            said = expect(call_service(connection, each.wallet_id, wish), PaymentList)
        except UsageError as error:
            if error.code != "unknown-payment":
                raise
            continue
        if name and len(said.payments) != 1:
            raise PeerError("the first device did not answer with one payment", code="malformed-reply")
        return list(said.payments), said.trouble
    raise unknown
