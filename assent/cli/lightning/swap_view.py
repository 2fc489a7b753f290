"""Format a swap for stdout."""

from __future__ import annotations

from msgspec.structs import asdict

from assent._client.lightning.swaps import SwapInfo
from assent.cli.common.output import Output
from assent.cli.lightning.invoice_view import invoice_lines
from cluster.io.walletdb.swap_history import SwapState
from policy.profile.wording import sats

__all__ = ["list_entry", "swap_facts", "swap_lines"]


def swap_facts(swap: SwapInfo) -> dict[str, object]:
    """Return the swap and its invoice as one flat JSON object."""
    return {"id": swap.id, "state": swap.state, **asdict(swap.invoice), **asdict(swap.details)}


def swap_lines(output: Output, swap: SwapInfo) -> list[str]:
    """Return the full description of a swap, a line for each field."""
    details, is_offer = swap.details, swap.state is SwapState.OFFERED
    lines = [
        f"swap     {swap.id}, {_state(swap)}",
        *invoice_lines(output, swap.invoice),
        output.amounts(f"fee      {sats(details.provider_fee_sats)} for the provider"),
    ]
    if details.provider_swap_id:
        lines.append(f"provider {details.provider}, which calls it {details.provider_swap_id}")
    if swap.status:
        lines.append(f"status   {swap.status}")
    if is_offer and details.provider and not details.provider_reports_failure:
        lines.append(output.amounts(f"lock     exactly {sats(details.lock_sats)} at {details.address}"))
        lines.append(f"         {details.uri}")
    if details.locked_sats or is_offer:
        amount = output.amounts(sats(details.locked_sats or details.lock_sats))
        lines.append(
            f"back     {amount} from block {details.refund_height:_} on: assent swap refund {swap.id}"
        )
    lines += [f"claim    {txid}" for txid in details.claims_without_receipt]
    if swap.next_step:
        lines.append(f"next     {swap.next_step}")
    return [*lines, *([f"receipt  {details.preimage}"] if details.preimage else [])]


def list_entry(output: Output, swap: SwapInfo) -> list[str]:
    """Return one line about a swap, followed by the provider's status and the next step if there are any."""
    details = swap.details
    line = f"{swap.id}  {_state(swap):8}  {output.amounts(sats(details.lock_sats))} for {swap.invoice.payee}"
    if details.locked_sats:
        line += f"  (coins can come back from block {details.refund_height:_} on)"
    return [line, *(f"  {text}" for text in (swap.status, swap.next_step) if text)]


def _state(swap: SwapInfo) -> str:
    """Return the name of the swap's state to show to the user.

    This differs from the JSON state in one case: the provider took the coins, but the preimage (proof of
    payment) is not known. The user sees `claimed`, while JSON still reports `locked` so that scripts keep
    waiting.
    """
    return "claimed" if swap.details.claims_without_receipt else swap.state
