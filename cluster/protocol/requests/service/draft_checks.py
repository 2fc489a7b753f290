"""The checks that a device makes on a draft from the wallet service, which may be compromised."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence

from cluster.errors import Misbehaviour, PeerError, Refused
from cluster.protocol.messages.kinds import NO_ID, Request
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.payment_orders import is_order
from cluster.protocol.requests.proof_requests import is_proof
from cluster.protocol.requests.subject import Subject, describe
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.spend_words import HIGH_RATE
from policy.profile.wording import rate, sats
from taproot import CHANGE, Payment, Spend, SpendOutput

__all__ = ["check_bump", "check_cancel", "check_conflict", "check_fee", "check_payees", "read_draft"]

_FEE_SLACK_SATS = 1_000
"""Change that is too small to be worth an output goes to the fee, so a fee may exceed its rate by this much."""


def read_draft(wallet: Wallet, psbt: bytes, client: bytes) -> Subject:
    """Parse a drafted PSBT as a node would, which proves that its inputs and change are the wallet's."""
    if is_order(psbt) or is_proof(psbt):
        raise PeerError("the first device sent a draft that is no transaction", code="invalid-draft")
    try:
        return describe(wallet, Request(psbt, "", NO_ID, None, ""), client)
    except BadRequest as error:
        raise PeerError(f"the first device sent an invalid draft: {error}", code="invalid-draft") from None


def check_payees(spend: Spend, payees: Sequence[Payment], *, everything: bool = False) -> None:
    """Raise Misbehaviour unless `spend` pays exactly `payees`, and the rest as change.

    With `everything` the amounts are not compared, and there must be no change.
    """
    scripts = {payee.script for payee in payees}
    paid = [
        Payment(output.script_pubkey, output.amount_sats)
        for output in spend.outputs
        if everything
        or output.path is None
        or output.path.branch != CHANGE
        or output.script_pubkey in scripts
    ]

    def counted(outputs: Sequence[Payment]) -> Counter[tuple[bytes, int]]:
        return Counter((output.script, 0 if everything else output.amount_sats) for output in outputs)

    if counted(paid) != counted(payees):
        raise _mismatch("a different payment than you entered")


def check_bump(spend: Spend, earlier: Spend, *, everything: bool = False) -> list[SpendOutput]:
    """Raise Misbehaviour unless `spend` only raises the fee of `earlier`. Return the outputs for the payees.

    It must keep every coin: if it dropped one, a later version could confirm beside an earlier one. With `everything`
    the only payee pays the higher fee, and no coin may be added.
    """
    coins, old_coins = ({coin.outpoint for coin in version.inputs} for version in (spend, earlier))
    if not old_coins <= coins or (everything and coins != old_coins):
        raise _mismatch("a fee bump with other coins than the payment")
    if everything and len(earlier.outputs) > 1:
        raise _mismatch("a fee bump that also sends the change to the payee")
    if spend.fee_sats <= earlier.fee_sats:
        raise _mismatch("a fee bump that does not raise the fee")
    payees = [Payment(output.script_pubkey, output.amount_sats) for output in _without_change(earlier)]
    check_payees(spend, payees, everything=everything)
    return _without_change(spend)


def _without_change(spend: Spend) -> list[SpendOutput]:
    """Return the outputs for the payees. A payment that was signed before an upgrade may have distant change."""
    paths = ((output, output.path or output.distant_path) for output in spend.outputs)
    return [output for output, path in paths if path is None or path.branch != CHANGE]


def check_cancel(spend: Spend, txid: str | None, seen: Callable[[Spend], Iterable[Spend]]) -> None:
    """Raise an error unless `spend` pays only the wallet itself, and passes `check_conflict`."""
    if spend.outputs_to_others:
        raise _mismatch("a cancellation that pays somebody")
    check_conflict(spend, txid, seen)


def check_conflict(spend: Spend, txid: str | None, seen: Callable[[Spend], Iterable[Spend]]) -> None:
    """Raise an error unless `spend` spends a coin of the payment's transaction `txid`, and of its other versions.

    `seen` yields the transactions in this device's own records that share a coin with a given one.
    """
    rivals = {rival.txid_hex: rival for rival in seen(spend)}
    if txid is None or txid not in rivals or txid == spend.txid_hex:
        raise Refused(
            "this device's records do not show that the drafted cancellation spends a coin of that payment; "
            "cancel it on the first device",
            code="cancel-unverified",
        )
    # A coin that only a fee bump added would leave the earlier version valid.
    payees = _payees(rivals[txid])
    if any(_payees(other) == payees and other.txid_hex not in rivals for other in seen(rivals[txid])):
        raise _mismatch("a cancellation that leaves another version of the payment valid")


def _payees(spend: Spend) -> set[bytes]:
    return {output.script_pubkey for output in _without_change(spend)}


def check_fee(spend: Spend, rate_kvb: int) -> None:
    """Raise Refused if `spend` pays more than `rate_kvb`, or, if that is 0, more than any estimate may be."""
    limit_kvb = rate_kvb or HIGH_RATE
    if spend.fee_sats > limit_kvb * spend.most_vsize // 1000 + _FEE_SLACK_SATS:
        raise Refused(
            f"the first device drafted a fee of {sats(spend.fee_sats)}, which is more than {rate(limit_kvb)}; "
            "if it covers unconfirmed payments, try again after the next block",
            code="draft-fee-too-high",
        )


def _mismatch(what: str) -> Misbehaviour:
    return Misbehaviour(
        f"the first device drafted {what}, so this device rejects it; "
        "the first device may be compromised: freeze the wallet on all devices",
        code="draft-mismatch",
    )
