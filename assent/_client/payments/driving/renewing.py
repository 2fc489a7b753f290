"""Signs the instructions of a client's open payments again when it takes a new key."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import closing
from itertools import islice

from assent._client.datadir.records import wallets_of_client
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.model import Payment
from assent._client.payments.all_wallets import AllWallets
from assent._client.payments.authority import Authority
from assent._client.tokens.tokens import read_tokens
from cluster.process.party import Party
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.records.client.payments import (
    AttemptRecord,
    ChannelOrderRecord,
    QueuedRecord,
    RenewedRecord,
)

__all__ = ["reissue_instructions"]

_STORED_AT_ONCE = 1_000

_OPEN = """
WITH driven (id) AS (
    SELECT id FROM payment_record WHERE NOT is_closed UNION SELECT payment FROM payment_queue WHERE stage > 0
)
SELECT id FROM driven UNION SELECT member FROM driven CROSS JOIN batch_member ON batch = id
UNION SELECT payment FROM channel_payment WHERE stage > 0
"""


def reissue_instructions(party: Party, keys: ConnectionKeys) -> None:
    """Sign the open payments of all wallets of a stopped client with the keys that it is about to take.

    This signs only what the client's present key has signed, and nothing of a payment whose token is not valid. It
    keeps the client's lock, uses no network, and can be repeated.
    """
    tokens = {token.record.id for token in read_tokens(party) if token.revoked_ms is None}
    with closing(AllWallets(party, wallets_of_client(party))) as wallets:
        for _, ledger in wallets:
            authority = Authority(keys.identity(), party.need_roster().cluster_id, ledger.wallet_id)
            records = _renewed(ledger, authority, party.part.identity, tokens)
            while part := list(islice(records, _STORED_AT_ONCE)):
                party.append_records(*part, wallet_id=ledger.wallet_id)


def _renewed(
    ledger: Ledger, authority: Authority, old_key: bytes, tokens: Collection[bytes]
) -> Iterator[RenewedRecord]:
    for (payment_id,) in ledger.book.rows(_OPEN):
        payment = ledger.index.load(payment_id)
        if payment is not None and (not payment.token or payment.token in tokens):
            yield from filter(None, (authority.renew(payment.record, s, old_key) for s in _steps(payment)))


def _steps(payment: Payment) -> Iterator[AttemptRecord | QueuedRecord | ChannelOrderRecord]:
    """Yield the records that are still intended. A signed attempt needs its instruction to be drafted again."""
    is_stopped = payment.stop is not None
    yield from (a.record for a in payment.attempts if a.stop is None and not (is_stopped and a.pays))
    if payment.queued is not None and not is_stopped:
        yield payment.queued.record
    if payment.channel is not None and not is_stopped:
        yield payment.channel.order
