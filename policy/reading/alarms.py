"""Parsers for the emergency sections of a profile: `rescue`, `freeze` and `drills`."""

from __future__ import annotations

from policy.profile.actions import Action, Ask
from policy.profile.profile import Profile, RescueRule, Written
from policy.profile.read_values import Context, read_destinations
from policy.profile.tree import Fields, Node, ProfileError, Scalar
from policy.profile.units import COUNT, DURATION, SATS
from policy.profile.values import MEMO, is_lightning
from policy.reading.rules import read_action

MAX_FREEZE_MS = 30 * 86_400_000
"""The longest freeze by another party. A party may freeze once in 30 days, so a longer one need never end."""


def read_rescue(node: Node | None, context: Context, base: Profile | None) -> RescueRule | None:
    """Parse `rescue: {to: [ADDRESS], fee: 500_000sat}`. Without `then`, a rescue needs only the owner's approval."""
    if node is None:
        return None
    fields = Fields(node, ("to", "fee", "then"))
    to = fields.need("to", "write the address that receives all funds in a rescue")
    fee = fields.need("fee", "write the highest fee of a rescue, such as `fee: 500_000sat`")
    then = fields.get("then")
    destinations = read_destinations(to, context)
    if destinations.own or destinations.anyone or MEMO in destinations.scripts or not destinations.scripts:
        raise ProfileError(
            to.line,
            to.path,
            "must be addresses of another wallet; `own`, `anyone` and `memo` are not allowed here",
        )
    if destinations.wallets:
        raise ProfileError(
            to.line,
            to.path,
            f"cannot be `{destinations.wallets[0].word}`, since a rescue must leave these nodes; write an address",
        )
    if any(map(is_lightning, destinations.scripts)):
        raise ProfileError(
            to.line, to.path, "must be addresses of another wallet; a rescue cannot pay a Lightning invoice"
        )
    if base is not None and base.rescue_scripts == frozenset():
        raise ProfileError(
            node.line,
            node.path,
            f"the base profile `{base.name}` has no rescue, and an extending profile cannot add one",
        )
    return RescueRule(
        destinations, SATS.read(fee), Action(ask=Ask()) if then is None else _rescue_action(then), node.line
    )


def _rescue_action(node: Node) -> Action:
    """Parse the `then` action of a rescue (emergency sweep), which must always ask the owner."""
    action = read_action(node)
    if action.ask is None or not action.ask.owner or action.grant:
        raise ProfileError(
            node.line,
            node.path,
            "must ask the owner; write `ask: owner`, or a group with `ask: {owner: true, ...}`",
        )
    return action


def read_freeze(node: Node | None) -> Written[int | None]:
    """Parse `freeze: {by_others_up_to: 72h}`."""
    if node is None:
        return Written(None)
    limit = Fields(node, ("by_others_up_to",)).need(
        "by_others_up_to", "write a duration, such as `by_others_up_to: 72h`"
    )
    length_ms = DURATION.read(limit)
    if length_ms > MAX_FREEZE_MS:
        raise ProfileError(
            limit.line,
            limit.path,
            "is more than 30d; write at most 30d, the minimum interval between two freezes by one party",
        )
    return Written(length_ms, limit.line)


def read_drills(node: Node | None) -> Written[int | None]:
    """Parse the daily limit on drills (test signatures): `drills: none` or `drills: {a_day: 10}`."""
    if node is None:
        return Written(None)
    if isinstance(node, Scalar) and node.value == "none":
        return Written(0, node.line)
    number = Fields(node, ("a_day",)).need("a_day", "write how many, such as `a_day: 10`, or `drills: none`")
    return Written(COUNT.read(number), number.line)
