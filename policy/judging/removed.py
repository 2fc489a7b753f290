"""Keeps every tier and grant from paying a removed payee unasked."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from policy.judging.deciding import Decided, decide_allowed
from policy.judging.facts import Facts
from policy.judging.granting import Covered
from policy.judging.layer import Layer, error_reason, tier_fits
from policy.judging.rescuing import is_rescue
from policy.judging.tags import ASK
from policy.profile.actions import Action, Ask
from policy.profile.profile import Profile, Tier
from policy.profile.wording import place
from policy.quorum import NO_DEMANDS


def asked_for_removed(files: Sequence[Profile], layers: Iterable[Layer], facts: Facts) -> list[Decided]:
    """Demand an approval of a spend that pays a removed payee, unless a tier does so anyway.

    It is that of the first matching tier that asks, or else the owner's. This only adds to the other demands: if the
    spend fell to a later tier instead, a removal could lift a limit or a delay.
    """
    try:
        removed = [output for output in facts.spend.outputs_to_others if output.payee in facts.removed]
        if not removed or any(layer.asks_somebody for layer in layers) or is_rescue(files[0], facts.spend):
            return []
        asking = (it for file in files for it in file.tiers if it.then.ask and tier_fits(it, file, facts))
        tier = next(asking, Tier("removed-payee", (), (), Action(ask=Ask()), 0))
        only_asking = Tier(tier.name, (), (), Action(ask=tier.then.ask), tier.line)
        decided = decide_allowed(only_asking, facts, NO_DEMANDS, Covered())
    except Exception as error:
        return [Decided((error_reason(ASK, error),))]
    why = f"{place(removed[0])} was removed, so "
    return [replace(decided, reasons=tuple(replace(it, text=why + it.text) for it in decided.reasons))]
