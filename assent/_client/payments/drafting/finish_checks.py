"""The reasons not to broadcast a transaction that was signed elsewhere. No node judges it again."""

from __future__ import annotations

from collections.abc import Iterator

from assent._client.payment_state.database.listed_spends import ListedSpend
from assent._client.payment_state.importing import imported_id
from assent._client.payment_state.refusals import was_refused
from assent._client.payment_state.refused_coins import COIN_FROZEN
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import HOLDING, LONG_LIFE_MS, Payment, fingerprint
from assent._client.payments.drafting.drafting import read_payment
from assent._client.payments.repeats.other_clients import spends_elsewhere
from assent._client.payments.wording import shown_txid
from assent._client.session import ClientSession
from assent._client.signing.forecasts import forecast
from assent._client.syncing.state import SyncedWallet
from cluster.devices.sweep import sweep
from cluster.errors import ChainError, ClusterError, Refused
from cluster.protocol.records.client.payments import PaymentKind, PaymentOutput
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["check_may_finish", "check_not_frozen", "check_still_due"]

_EQUAL_WITHIN_MS = 86_400_000
"""An equal payment that began this long before the request can have been made, or later, may be for the same bill."""

_FROZEN = frozenset({"policy-frozen", COIN_FROZEN})
_RATE_KVB = 1_000
_NOBODY = b"\x00\x20" + bytes(32)
"""The payee of the dry run. A freeze would not refuse a spend to the wallet itself."""


def check_not_frozen(client: ClientSession, wallet: SyncedWallet, spend: ListedSpend) -> None:
    """Raise Refused if a dry run shows that a node has frozen the wallet, or one of the coins."""
    known, coins = wallet.known.wallet, list(filter(None, map(wallet.book.coin, sorted(spend.inputs))))
    if not coins:
        return
    try:
        trial = read_payment(wallet, sweep(known, coins, _NOBODY, _RATE_KVB), "")
    except ClusterError:  # these coins allow no such trial
        return
    answers, _ = forecast(client, trial)
    if nodes := [answer.node for answer in answers if not _FROZEN.isdisjoint(answer.codes)]:
        raise Refused(
            f"the wallet or one of these coins is frozen at {', '.join(nodes)}, so nothing was sent; whoever has the "
            "transaction can still broadcast it, until a cancellation or the rescue spends its coins",
            code="not-finishable",
        )


def check_may_finish(wallet: SyncedWallet, state: PaymentState, spend: ListedSpend) -> None:
    """Raise ClusterError if `spend` may fund a swap or a channel, or has a coin that is frozen or in use here."""
    if spend.has_swap or is_channel_wallet(wallet.known.wallet.charter):
        raise Refused(
            "this may fund a swap or a channel whose other side no longer waits for it, so only the client that "
            "asked for it sends it; `assent cancel` frees its coins",
            code="not-finishable",
        )
    if holders := [payment for point in spend.inputs for payment in state.reserved.get(point, ())]:
        raise ChainError(
            f"payment {holders[0].short_id} spends one of the same coins, so only one of the two can be mined",
            code="coin-unavailable",
        )
    if frozen := set(map(str, spend.inputs)).intersection(wallet.labels.frozen()):
        raise ChainError(
            f"its coin {min(frozen)} is frozen, until `assent label COIN --thaw`", code="coin-unavailable"
        )


def check_still_due(wallet: SyncedWallet, spend: ListedSpend) -> None:
    """Raise Refused if `spend` may have been cancelled, or one of its bills paid or refused in another payment."""
    short_id = imported_id(spend.txid).hex()[:12]
    advice = f"if both are for one bill, run `assent cancel {short_id}`, and otherwise add --again"
    payees = set(spend.payees)
    for other in spends_elsewhere(wallet) if payees else ():
        named = f"transaction {shown_txid(other.txid)} of client {other.client}"
        if other.inputs.isdisjoint(spend.inputs):
            if not payees.isdisjoint(other.payees):
                raise Refused(f"{named} has the same payee and amount; {advice}", code="perhaps-paid")
        elif dict(other.payees).keys() != dict(spend.payees).keys():
            raise Refused(
                f"{named} spends one of the same coins, and may be its cancellation; to send it anyway, add --again",
                code="not-finishable",
            )
    for state, payment in _equal_payments(wallet, spend) if payees else ():
        if state.is_in_doubt(payment) and not state.exposed(payment):
            continue  # it goes on only if its owner says that this transaction does not pay it
        named = f"payment {payment.short_id} has the same payee and amount"
        sent = (a for a in payment.paying if a.was_offered and a.inputs.isdisjoint(spend.inputs))
        may_be_mined = not state.is_final(payment) and any(not state.graph.rivals(a.txid) for a in sent)
        if state.status(payment) in HOLDING or state.has_paid(payment) or may_be_mined:
            raise Refused(f"{named}; {advice}", code="perhaps-paid")
        if was_refused(payment):
            raise Refused(f"{named}, and was refused; {advice}", code="not-finishable")


def _equal_payments(wallet: SyncedWallet, spend: ListedSpend) -> Iterator[tuple[PaymentState, Payment]]:
    """Yield the open or recent payments that equal `spend` or one of its outputs, and the noted batches with one."""
    ledger, outputs = wallet.ledger, [PaymentOutput(*payee) for payee in spend.payees]
    # A coordinator gives no time, so `seen_ms` may be days after the request.
    since_ms = min(spend.seen_ms, spend.expires_ms - LONG_LIFE_MS) - _EQUAL_WITHIN_MS
    for same in (*spend.fingerprints, *(fingerprint(PaymentKind.PAY, [output]) for output in outputs)):
        for payment_id in ledger.index.equal(same):
            state = ledger.state_of(payment_id)
            payment = state.payments[payment_id]
            if payment.record.at_ms < since_ms and state.status(payment) not in HOLDING:
                break
            yield state, payment
    batches = {txid for output in outputs for txid in ledger.index.listed.batches_with(output)}
    for payment_id in filter(None, map(ledger.index.owner, sorted(batches))):
        state = ledger.state_of(payment_id)
        yield state, state.payments[payment_id]
