"""Upper bounds on what forwards and loop outs can lose. They pass no tier or budget, so they add to other losses.

Deny rules, intents, and lists of channels or providers that differ are assumed not to stop a thief.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from policy.exposure.losses import Loss, times_within, windows_of
from policy.exposure.places import layers
from policy.judging.facts import WalletFacts
from policy.judging.lightning.channel_parts import can_send, with_quorum
from policy.judging.velocity import payments_part
from policy.profile.channels import forward_rules, loop_out_rules
from policy.profile.profile import Profile
from policy.profile.windows import Rolling, Window
from policy.profile.wording import sats
from taproot.spend import MAX_MONEY_SATS


@dataclass(frozen=True, slots=True)
class RoutingRisk:
    """What a peer can take of forwards at a time, and a stolen client by loop outs: once, and in fees by window.

    One member may help them.
    """

    forward_sats: int = 0
    loop_out_sats: int = 0
    loop_out_fees: tuple[tuple[Window, int], ...] = ()

    def sentences(self) -> list[str]:
        """Name each sum at risk."""
        texts = []
        if self.forward_sats:
            texts.append(
                "a peer that delays our timeout, by pinning or replacement cycling, takes up to "
                f"{sats(self.forward_sats)} of forwards each time, on top of any theft"
            )
        if self.loop_out_sats:
            fees = " or ".join(f"{sats(most)} in {window}" for window, most in self.loop_out_fees if most)
            texts.append(
                f"by loop outs a stolen client gets up to {sats(self.loop_out_sats)} once, and "
                f"{fees or 'nothing'} as fees; the figures for thefts include that"
            )
        return texts


def routing_risk(profiles: Mapping[str, Profile], wallet: WalletFacts) -> RoutingRisk:
    """Return the sums at risk under the profiles of a wallet's members."""
    rules = (forward_rules(each.channel_rules) if can_send(each) else () for each in profiles.values())
    caps = sorted((min((rule.open_sats for rule in own), default=0) for own in rules), reverse=True)
    helpers = [(role,) for role in profiles]
    written = {
        Rolling(rule.fees_window_ms)
        for each in profiles.values()
        for rule in loop_out_rules(each.channel_rules)
    }
    return RoutingRisk(
        # Each member sees all forwards, so the strictest honest one of a quorum decides.
        caps[max(0, with_quorum(wallet, 1).w - 2)] if 2 * wallet.t > wallet.n else 0,
        max(_lent(profiles, wallet, stolen, None) for stolen in ((), *helpers)),
        tuple(
            (window, max(_lent(profiles, wallet, stolen, window) for stolen in ((), *helpers)))
            for window in windows_of(profiles.values())
            if window in written
        ),
    )


def loop_out_losses(
    profiles: Mapping[str, Profile], wallet: WalletFacts, stolen: Collection[str], window: Window
) -> tuple[int, int]:
    """Return what a client with the `stolen` members takes by loop outs in `window`, and how much of it is fees."""
    fees_sats = _lent(profiles, wallet, stolen, window)
    return _lent(profiles, wallet, stolen, None) + fees_sats, fees_sats


def with_loop_outs(loss: Loss, profiles: Mapping[str, Profile], wallet: WalletFacts) -> Loss:
    """Add loop outs to a loss. The thief holds the claim key, so they reach any address."""
    taken_sats, fees_sats = loop_out_losses(profiles, wallet, loss.stolen, loss.window)
    if not taken_sats:
        return loss
    return replace(
        loss,
        sats=plus(loss.sats, taken_sats),
        exact=False,
        fees_sats=plus(loss.fees_sats, fees_sats),
        total_sats=plus(loss.total_sats, taken_sats),
        loop_out_sats=plus(0, taken_sats),
    )


def plus(loss_sats: int | None, more_sats: int) -> int | None:
    """Add to a loss, where None means the whole balance."""
    return None if loss_sats is None or loss_sats + more_sats >= MAX_MONEY_SATS else loss_sats + more_sats


def _lent(
    profiles: Mapping[str, Profile], wallet: WalletFacts, stolen: Collection[str], window: Window | None
) -> int:
    """Return the most that alternating quorums allow of `fees` in `window`, or without one of `open`."""
    honest = [each for role, each in profiles.items() if role not in stolen and can_send(each)]
    lenders = [each for each in honest if loop_out_rules(each.channel_rules)]
    most = 0
    # The files do not say how many members may be hostile.
    for shape in (with_quorum(wallet, hostile) for hostile in range(1, wallet.t + 1)):
        # The other members judge a loop out as a payment, which a tier may approve.
        needed = max(1, shape.w - len(stolen) - (len(honest) - len(lenders)))
        parts = sorted((_part(each, shape, window) for each in lenders), reverse=True)
        # Even if the members with the largest parts approve everything, the rest must complete each quorum.
        most = max(most, min(sum(parts[large:]) // (needed - large) for large in range(needed)))
    return most


def _part(profile: Profile, wallet: WalletFacts, window: Window | None) -> int:
    parts = [MAX_MONEY_SATS]
    for layer in layers(profile):
        if layer.channels is None or (rule := layer.channels.loop_out) is None:
            continue
        if window is None:
            parts.append(payments_part(rule.open_sats, layer, wallet))
        elif (times := times_within(Rolling(rule.fees_window_ms), window)) is not None:
            parts.append(payments_part(rule.fees_sats, layer, wallet) * times)
    return min(parts)
