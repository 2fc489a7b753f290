"""The rules for swap outputs, which pay a Lightning invoice through a provider. Spends without swaps pass them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

from policy.judging.facts import Facts
from policy.judging.heights import heights
from policy.judging.rules import Finding, Findings
from policy.profile.profile import Profile
from policy.profile.setting import MAX_LOCKTIME_HEIGHT
from policy.profile.swap_limits import BLOCK_MS
from policy.profile.wording import duration, remaining, sats, share, shown


def _unproven(facts: Facts, code: str) -> Findings:
    for output in facts.spend.outputs:
        why = output.unproven
        # Report an unknown code under `swap-output`, so that it cannot pass.
        if why is not None and code == (why.code if why.code in PROOFS else "swap-output"):
            yield Finding(0, f"output {output.index}: {shown(why.text, 200)}")


def invoice_form(_profile: Profile, facts: Facts) -> Findings:
    """Require that each invoice can be decoded and needs no unknown feature."""
    yield from _unproven(facts, "invoice-form")


def invoice_network(_profile: Profile, facts: Facts) -> Findings:
    """Require that each invoice is for the wallet's network."""
    yield from _unproven(facts, "invoice-network")


def invoice_signature(_profile: Profile, facts: Facts) -> Findings:
    """Require a low-S invoice signature, so that every implementation recovers the same payee."""
    yield from _unproven(facts, "invoice-signature")


def swap_claim(_profile: Profile, facts: Facts) -> Findings:
    """Require that the provider can claim the coins only with this invoice's preimage."""
    yield from _unproven(facts, "swap-claim")


def swap_key_path(_profile: Profile, facts: Facts) -> Findings:
    """Require that the internal key cannot spend the coins without this wallet."""
    yield from _unproven(facts, "swap-key-path")


def swap_output(_profile: Profile, facts: Facts) -> Findings:
    """Require that the output's script is derived from the two leaves and the internal key."""
    yield from _unproven(facts, "swap-output")


def swap_refund(_profile: Profile, facts: Facts) -> Findings:
    """Require that the refund path belongs to this wallet, and that a refund pays nobody else."""
    yield from _unproven(facts, "swap-refund")
    if any(coin.refund is not None for coin in facts.spend.inputs):
        for output in facts.spend.outputs_to_others:
            yield Finding(0, f"output {output.index} of a refund is not this wallet's own")


def swap_allowed(profile: Profile, facts: Facts) -> Findings:
    """Allow Lightning invoices only if the profile has `limits.swaps`."""
    if facts.spend.swaps and profile.swaps is None and profile.base is None:
        yield Finding(0, "it pays a Lightning invoice, and this profile has no `limits.swaps`")


def invoice_amount(_profile: Profile, facts: Facts) -> Findings:
    """Require that each invoice has an amount, no larger than the amount locked."""
    for output, swap in facts.spend.swaps:
        wanted = swap.invoice.amount_sats
        if not 0 < wanted <= output.amount_sats:
            named = sats(wanted) if wanted else "no amount"
            yield Finding(
                0, f"output {output.index} locks {sats(output.amount_sats)}; its invoice names {named}"
            )


def invoice_expired(_profile: Profile, facts: Facts) -> Findings:
    """Require a trusted clock that shows each invoice is valid for more than ten minutes."""
    for output, swap in facts.spend.swaps:
        if facts.clock is None or facts.clock.in_doubt:
            yield Finding(0, "cannot check an invoice's expiry while this node's clock is untrusted")
        elif swap.invoice.expires_s * 1000 <= facts.clock.now_ms + BLOCK_MS:
            yield Finding(0, f"output {output.index}: its invoice has expired or expires within ten minutes")


def invoice_twice(_profile: Profile, facts: Facts) -> Findings:
    """Require that a lockup shares a coin with every earlier one for its payment hash, so only one can confirm."""
    spend = facts.spend
    if not spend.swaps:
        return
    coins = {coin.outpoint for coin in spend.inputs}
    hashes = Counter(swap.invoice.payment_hash for _, swap in spend.swaps)
    scripts = Counter(output.script_pubkey for output in spend.outputs)
    for output, swap in spend.swaps:
        payment_hash = swap.invoice.payment_hash
        if hashes[payment_hash] > 1 or scripts[output.script_pubkey] > 1:
            yield Finding(0, f"output {output.index}: another output locks coins for the same invoice")
        elif frozenset() in facts.lockups.get(payment_hash, ()):
            yield Finding(0, f"output {output.index}: its invoice is paid, or being paid, through a channel")
        elif any(map(coins.isdisjoint, facts.lockups.get(payment_hash, ()))):
            yield Finding(
                0, f"output {output.index}: a spend of other coins was already signed for this invoice"
            )
        elif facts.book is None or facts.book.forgot(swap.invoice.made_s * 1000):
            yield Finding(0, "this node cannot know whether the invoice was paid before its recovery")


def swap_timeout(profile: Profile, facts: Facts) -> Findings:
    """Require that the refund height is in the future and within the timeout limit."""
    limits, latest = profile.swaps, profile.value(MAX_LOCKTIME_HEIGHT) or 0
    for output, swap in facts.spend.swaps:
        until, known = f"output {output.index} is locked until block {swap.timeout:_}", heights(facts)
        if known is None and (facts.chain_unknown is None or swap.timeout <= latest):
            yield Finding(0, f"{until}, and this node does not know the current height", lacks_chain=True)
        elif known is not None and swap.timeout <= known[0]:
            yield Finding(0, f"{until}, which has passed")
        elif swap.timeout > latest:
            yield Finding(
                profile.line(MAX_LOCKTIME_HEIGHT), f"{until}; no refund after {latest:_} would be signed"
            )
        elif (
            known
            and limits is not None
            and (held_ms := (swap.timeout - known[1]) * BLOCK_MS) > limits.timeout_ms
        ):
            yield Finding(
                limits.line, f"{until}, {remaining(held_ms)}; the maximum is {duration(limits.timeout_ms)}"
            )


def swap_fee(profile: Profile, facts: Facts) -> Findings:
    """Require that the provider's fee, the amount locked beyond the invoice, is within both limits."""
    if (limits := profile.swaps) is None:
        return
    for output, swap in facts.spend.swaps:
        wanted = swap.invoice.amount_sats
        fee_sats = output.amount_sats - wanted
        if wanted and (fee_sats > limits.fee_sats or fee_sats * 10_000 > limits.fee_share * wanted):
            yield Finding(
                limits.line,
                f"the provider keeps {sats(fee_sats)} for an invoice of {sats(wanted)}; "
                f"the maximum is {sats(limits.fee_sats)} and {share(limits.fee_share)}",
            )


def ended_swaps(facts: Facts) -> frozenset[bytes]:
    """Return the payment hashes of the open Lightning swaps that have now ended, by timing out or by being paid."""
    min_height, _ = heights(facts) or (0, 0)
    settled = {hashed for output, _ in facts.spend.swaps for hashed in output.settled}
    return frozenset(
        swap_hash
        for swap_hash, timeout in facts.open_swaps.items()
        if swap_hash in settled or timeout <= min_height
    )


def swap_open(profile: Profile, facts: Facts) -> Findings:
    """Limit the number of open swaps. A fee bump does not open a new one."""
    if (limits := profile.swaps) is None or not facts.spend.swaps:
        return
    before = facts.open_swaps.keys() - ended_swaps(facts)
    opened = {swap.invoice.payment_hash for _, swap in facts.spend.swaps}
    after = before | opened
    if len(after) > max(limits.open, len(before)):
        text = f"{len(after):_} swaps would be open; the maximum is {limits.open:_}"
        yield Finding(
            limits.line, text, lacks_chain=len(opened) <= limits.open
        )  # the others may have timed out


PROOFS: dict[str, Callable[[Profile, Facts], Findings]] = {
    "invoice-form": invoice_form,
    "invoice-network": invoice_network,
    "invoice-signature": invoice_signature,
    "swap-claim": swap_claim,
    "swap-refund": swap_refund,
    "swap-key-path": swap_key_path,
    "swap-output": swap_output,
}
"""The rules that refuse an output not proven to pay its Lightning invoice, by tag without the `policy-` prefix."""
