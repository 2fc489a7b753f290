"""Revoke a token, and find out what that means for its payments."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from assent._client.datadir.records import wallets_of_client
from assent._client.keeping import NotKept, keep_all
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Payment, Status
from assent._client.payment_state.upkeep import refresh
from assent._client.syncing.state import KnownWallet, open_wallet
from assent._client.tokens.receipts import NodeReceipts, Unlock, tell_nodes
from assent._client.tokens.tokens import StoredToken, revoke_token
from assent._client.tokens.use import TokenInfo, token_info
from assent.events import Progress
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.payments import StopReason, StopRecord
from cluster.protocol.records.client.tokens import Scope

__all__ = ["Revocation", "TokenPayment", "revoke_and_withdraw"]

_LOADED_AT_ONCE = 500

_STOPPED = """
SELECT p.id, p.stop FROM (
    SELECT number, payment FROM payment_queue WHERE token = ?1 AND members = 0
    UNION ALL SELECT number, payment FROM channel_payment WHERE token = ?1
) q CROSS JOIN payment_record p ON p.id = q.payment WHERE p.stop IS NOT NULL ORDER BY q.number
"""


class TokenPayment(Struct, frozen=True):
    """A payment of a revoked token, as of the wallet's last sync. `members` is the size of a batch, or 0."""

    wallet: str
    id: str
    key: str | None
    sats: int
    status: Status
    members: int
    can_be_mined: bool


class Revocation(Struct, frozen=True):
    """A revoked token. `is_new` is False if it was revoked before this call.

    Attributes:
        withdrawn: the payments that its revocation withdrew, with a batch's members listed singly.
        signed: its signed payments that are not confirmed, with each batch as one.
        nodes: which nodes have the revocation, or None on a viewer.
    """

    token: TokenInfo
    is_new: bool
    withdrawn: tuple[TokenPayment, ...]
    signed: tuple[TokenPayment, ...]
    nodes: NodeReceipts | None


def revoke_and_withdraw(
    progress: Progress, datadir: DataDir, name: str, unlock: Unlock = lambda party: None
) -> Revocation:
    """Revoke a token as `revoke_token` does, tell the nodes, and update each wallet from which it could pay.

    If a wallet cannot be read, the error says that the token is revoked all the same.
    """
    token, is_new = revoke_token(datadir, name)
    try:
        nodes = tell_nodes(progress, datadir, token.record.id, unlock)
        return _revocation(progress, datadir, token, nodes, is_new=is_new)
    except ClusterError as error:
        raise type(error)(
            f"the token {token.record.name} is revoked, but its payments cannot be listed: {error}",
            code=error.code,
        ) from None
    finally:
        _confirm(datadir, token)


def _confirm(datadir: DataDir, token: StoredToken) -> None:
    try:
        keep_all(datadir, fresh=True)
    except NotKept as error:
        raise NotKept(
            f"only this machine refuses the token {token.record.name} so far: {error}", code=error.code
        ) from None


def _revocation(
    progress: Progress, datadir: DataDir, token: StoredToken, nodes: NodeReceipts | None, *, is_new: bool
) -> Revocation:
    record, withdrawn, signed = token.record, list[TokenPayment](), list[TokenPayment]()
    with opened(datadir, "client") as party:
        wallets = wallets_of_client(party)
        for name, entry in wallets.wallets.items():
            if Scope.PAY in record.scopes and record.wallet_id in (b"", entry.charter.wallet_id):
                with open_wallet(progress, datadir, KnownWallet.of(entry), party) as wallet:
                    state = refresh(wallet.ledger)
                    signed += (_described(name, state, p) for p in state.holders() if p.token == record.id)
                    withdrawn += _withdrawn(name, wallet.ledger, token)
    return Revocation(token_info(token, wallets), is_new, tuple(withdrawn), tuple(signed), nodes)


def _withdrawn(wallet: str, ledger: Ledger, token: StoredToken) -> Iterator[TokenPayment]:
    """Yield the payments that the revocation stopped. Their stops have its time."""
    stops = (
        (payment_id, decode(stop, StopRecord))
        for payment_id, stop in ledger.book.rows(_STOPPED, token.record.id)
    )
    ids = [id_ for id_, stop in stops if (stop.at_ms, stop.reason) == (token.revoked_ms, StopReason.WITHDRAW)]
    for start in range(0, len(ids), _LOADED_AT_ONCE):
        part = ids[start : start + _LOADED_AT_ONCE]
        state = ledger.state_of(*part)
        yield from (_described(wallet, state, state.payments[payment_id]) for payment_id in part)


def _described(wallet: str, state: PaymentState, payment: Payment) -> TokenPayment:
    return TokenPayment(
        wallet,
        payment.id.hex(),
        payment.record.key or None,
        sum(output.sats for output in payment.record.outputs),
        state.status(payment),
        len(payment.members),
        bool(state.guards(payment)) or (payment.channel is not None and payment.channel.can_succeed),
    )
