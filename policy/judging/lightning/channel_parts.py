"""What one member allows of the budgets for payments through channels, for tools that have only policy files."""

from __future__ import annotations

from msgspec.structs import replace

from policy.judging.asked import budgets_of
from policy.judging.facts import WalletFacts
from policy.judging.velocity import payments_part
from policy.profile.profile import Profile
from policy.profile.windows import Per
from policy.profile.wording import sats


def with_quorum(wallet: WalletFacts, hostile: int) -> WalletFacts:
    """Return the wallet as a channel wallet with `hostile` hostile members, or as many as its shape allows."""
    f = min(hostile, wallet.t - 1, wallet.n - wallet.t)
    return replace(wallet, w=max(wallet.t, wallet.n + f - wallet.t + 1))


def can_send(profile: Profile) -> bool:
    """Return False if `receive_only` refuses every forward and loop out."""
    return not profile.receive_only.value and (profile.base is None or can_send(profile.base))


def part_sentences(profile: Profile, *shapes: tuple[int, int]) -> list[str]:
    """State a member's part of each sum that counts payments through channels apart, for each t and n."""
    wallets = [with_quorum(WalletFacts(True, "", profile.network, n, t, 0), 1) for t, n in shapes]
    rules = (*(profile.velocity or ()), *(rule for tier in profile.tiers for rule in budgets_of(tier)))
    sums = [
        (rule.sum_sats, f"per {rule.window} through channels")
        for rule in rules
        if rule.per is Per.KIND and rule.sum_sats is not None and profile.channel_rules
    ]
    if profile.channels is not None and (loops := profile.channels.loop_out) is not None:
        sums += [(loops.open_sats, "that loop outs may owe"), (loops.fees_sats, "that loop outs may cost")]
    return [
        f"of {sats(whole)} {what}, a member allows "
        + ", ".join(f"{sats(payments_part(whole, profile, w))} in a {w.t}-of-{w.n}" for w in wallets)
        for whole, what in sums
    ]
