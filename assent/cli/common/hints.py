"""Advice about command-line options, appended to error messages according to their error code.

The errors themselves mention no options, because front ends other than the command line show them too.
"""

from __future__ import annotations

import shlex

from cluster.errors import ClusterError, one_line

__all__ = ["hint_at_fee_option", "with_hint"]

_FEE = "--fee RATE sets the fee rate"

_SWAP = "--provider URL pays by a swap instead"

_QUEUE = "with --queue, this payment waits until those coins or their change are free"

_HINTS = {
    "already-started": "run the command without --dry-run to resume the payment",
    "ambiguous-network": "choose one with --network",
    "ambiguous-wallet": "choose a wallet with --wallet",
    "backend-needed": "name a chain backend with --chain URL",
    "broadcast-uncertain": _FEE,
    "bump-lowers-amount": "--from-amount accepts that",
    "channel-capacity": _SWAP,
    "fee-below-relay-minimum": _FEE,
    "fee-estimate-too-high": _FEE,
    "leaf-not-movable": "--drop-leaf NAME leaves it out",
    "lockup-unknown": "with --lockup TX and --fee RATE, no backend is needed",
    "move-coins-left": "--fee RATE sets the fee rate, and --leave-rest finishes without these coins",
    "move-differs": "--start-over chooses another successor",
    "named-in-paid-link": "only if it was not, add --ignore-link",
    "no-datadir": "--datadir chooses another directory",
    "metrics-need-tls": "give --certificate and --key, or listen on 127.0.0.1",
    "no-payee": "give PAYEE AMOUNT, --batch FILE, or --all PAYEE",
    "no-provider": "give --provider URL, which is saved for later payments",
    "no-route": _SWAP,
    "offer-failed": "choose the provider with --provider URL",
    "refund-fee-too-high": _FEE,
    "refund-not-broadcast": _FEE,
    "replacement-fee-too-low": _FEE,
    "routing-fee-too-high": "--max-fee AMOUNT raises the cap",
    "successor-name-taken": "move into it with --to WALLET, or choose another name with --name",
    "successor-policy-differs": "if the new policy is at least as strict, add --accept-policies",
    "successor-policy-unknown": "once their owners have checked `assent policy show`, add --accept-policies",
    "sweep-to-several": "with --all, give one payee and no amount",
    "used-addresses-unknown": "to take an address that may have been used, add --no-sync",
}


def with_hint(error: ClusterError) -> str:
    """Return the error's message, followed by the hint for its code if there is one."""
    hint = _QUEUE if error.facts.get("can_queue") else _HINTS.get(error.code)
    if hint == _SWAP and error.facts.keys() & {"is_blinded", "is_amount_chosen", "is_loop_out", "loop_out"}:
        hint = None
    if hint == _FEE:
        hint = _FEE.replace("--fee", str(error.facts.get("fee_option", "--fee")))
    if name := error.facts.get("listed_name"):
        hint = f"if its address has changed, pay with --new-address {shlex.quote(one_line(str(name)))}"
    if (stopped := error.facts.get("retry_replaces")) and "--replaces" not in str(error):
        hint = f"its key keeps this result, so to ask again give a new --key and --replaces {stopped}"
    return f"{error}; {hint}" if hint else str(error)


def hint_at_fee_option(error: ClusterError, option: str) -> None:
    """Let the hint about the fee, if the error has one, name `option` in place of --fee."""
    if _HINTS.get(error.code) == _FEE:
        error.facts = {**error.facts, "fee_option": option}
