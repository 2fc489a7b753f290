"""Lint checks for `channels.forward` and `channels.loop_out`, in one profile and across a wallet's members."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from policy.exposure.places import layers
from policy.judging.facts import WalletFacts
from policy.judging.lightning.channel_parts import can_send, with_quorum
from policy.judging.velocity import payments_part
from policy.linting.remarks import Known, Remark
from policy.profile.channels import ChannelRule, forward_rules, loop_out_rules
from policy.profile.profile import Profile
from policy.profile.routing import ForwardRule, LoopOutRule
from policy.profile.wording import sats

if TYPE_CHECKING:
    from policy.exposure.survey import Survey

LEAST_FORWARD_SATS = 3_000
"""The channel log forwards nothing smaller."""

_SMALL_LOOP_SATS, _USUAL_SHARE, _HIGH_SHARE = 25_000, 50, 500
"""What we assume of providers: their least amount, and their usual fee and a dear one in basis points."""

_YEAR_MS = 365 * 86_400_000
_LOWER_OPEN = "keep `open` at a sum that you could afford to lose"


def routing(profile: Profile, section: ChannelRule, known: Known) -> Iterator[Remark]:
    """Yield remarks on the forwards and loop outs of a profile's own `channels:` section."""
    below = () if profile.base is None else profile.base.channel_rules
    for key, rule, inherited in (
        ("channels.forward", section.forward, forward_rules(below)),
        ("channels.loop_out", section.loop_out, loop_out_rules(below)),
    ):
        if rule is None:
            if inherited:
                text = "is missing, which turns off what the base profile allows"
                yield Remark.note(section.line, key, text, "repeat it here, if you want it")
        elif not can_send(profile):
            yield Remark.warning(rule.line, key, "has no effect while `receive_only` is true", "leave it out")
        elif isinstance(rule, ForwardRule) and (wallet := known.wallet) and 2 * wallet.t <= wallet.n:
            text = f"allows nothing in a {wallet.t}-of-{wallet.n}"
            yield Remark.warning(rule.line, key, text, "use a threshold above half of the members")
        else:
            yield Remark.note(rule.line, f"{key}.open", f"is at risk: {rule.risk()}", _LOWER_OPEN)
            found = (
                _forward(profile, rule, section)
                if isinstance(rule, ForwardRule)
                else _loop_out(profile, rule, known.wallet)
            )
            yield from (Remark.warning(rule.line, f"{key}{path}", text, mend) for path, text, mend in found)


def without_witnesses(profile: Profile) -> Iterator[Remark]:
    """Yield the warning for a node whose chain backend is an Electrum server, if its profile forwards."""
    if forward_rules(profile.channel_rules):
        yield Remark.warning(
            0 if profile.channels is None else profile.channels.line, "channels.forward",
            "allows nothing here, because this node's Electrum server could hide a preimage",
            "under `chain` in config.yaml, add Bitcoin Core or a node that serves block filters",
        )  # fmt: skip


def _forward(profile: Profile, rule: ForwardRule, section: ChannelRule) -> Iterator[tuple[str, str, str]]:
    least = f"the smallest forward, {sats(LEAST_FORWARD_SATS)}"
    if len(_channels_of(profile)) < 2:
        yield (
            ".channels",
            "allows fewer than two channels",
            "list both channels of a forward, also in any base",
        )
    for channel, min_sats, max_sats in rule.channels:
        path = f".channels.{channel.hex()[:12]}"
        if max_sats - min_sats < LEAST_FORWARD_SATS:
            yield path, f"has a range narrower than {least}", "lower `min`, or raise `max`"
        elif min_sats >= section.max_sats:
            yield f"{path}.min", "is not below `channels.max`, so no forward can leave by it", "lower it"
    if rule.open_sats < LEAST_FORWARD_SATS:
        yield ".open", f"is below {least}", "raise it"
    elif rule.open_sats >= sum(each.max_sats - each.min_sats for each in rule.channels):
        yield ".open", "is as large as all the ranges together, so all of them are at risk", _LOWER_OPEN
    if not rule.fee_sats and not rule.fee_share:
        yield ".fee", "and `fee_share` are zero, so peers move your balances for free", "ask for a fee"
    elif rule.fee_share > _HIGH_SHARE:
        yield ".fee_share", "is more than payers usually allow for a whole route", "write about 0.1%"


def _loop_out(
    profile: Profile, rule: LoopOutRule, wallet: WalletFacts | None
) -> Iterator[tuple[str, str, str]]:
    open_sats, fees_sats, who = rule.open_sats, rule.fees_sats, "a member"
    if wallet is not None:
        shape, who = with_quorum(wallet, 1), f"a member of a {wallet.t}-of-{wallet.n}"
        open_sats, fees_sats = (payments_part(whole, profile, shape) for whole in (open_sats, fees_sats))
    yield from _skipped_tiers(profile)
    if not _providers_of(profile):
        yield ".providers", "has no provider that the base profile lists", "list the same one in both"
    if open_sats < _SMALL_LOOP_SATS:
        text = f"lets {who} lend {sats(open_sats)}, and providers may want {sats(_SMALL_LOOP_SATS)} or more"
        yield ".open", text, "raise it"
    cost_sats = rule.most_cost_msat(1_000 * open_sats) // 1_000
    if cost_sats * 10_000 <= open_sats * _USUAL_SHARE:
        text = "and `fee` leave nothing for routing and mining if a provider keeps 0.5%"
        yield ".fee_share", text, "write about 1%"
    elif rule.fee_share > _HIGH_SHARE:
        yield ".fee_share", "lets a provider keep more than 5%", "write about 1%"
    elif fees_sats < cost_sats:
        text = f"lets {who} pay {sats(fees_sats)}, and one loop out of {sats(open_sats)} may cost {sats(cost_sats)}"
        yield ".fees", text, "raise its `sum`, or lower `open`"
    if (yearly_sats := rule.fees_sats * _YEAR_MS // rule.fees_window_ms) > 12 * rule.open_sats:
        text = f"lets a stolen client take {sats(yearly_sats)} a year, which is more than `open` each month"
        yield ".fees", text, "lower its `sum`, or lengthen its `window`"


def _skipped_tiers(profile: Profile) -> Iterator[tuple[str, str, str]]:
    is_for_all = all(rule.started_by is None for rule in loop_out_rules(profile.channel_rules))
    for tier in (tier for layer in layers(profile) for tier in layer.tiers):
        keys = {clause.key for clause in (*tier.clauses, *tier.unless, *tier.limits)}
        if is_for_all and keys & {"asked_by", "asked_by_role"}:
            text = f"is missing, so every client may loop out, whatever the tier `{tier.name}` says"
            yield ".started_by", text, "list the clients that may"
        elif tier.then.refuse or tier.then.freeze:
            yield "", f"is not stopped by the tier `{tier.name}`", "write that tier as a deny rule"


def _channels_of(profile: Profile) -> set[bytes]:
    listed = [{each.id for each in rule.channels} for rule in forward_rules(profile.channel_rules)]
    return set.intersection(*listed) if listed and can_send(profile) else set()


def _providers_of(profile: Profile) -> set[bytes]:
    listed = [set(rule.providers) for rule in loop_out_rules(profile.channel_rules)]
    return set.intersection(*listed) if listed and can_send(profile) else set()


def routing_together(profiles: Mapping[str, Profile], survey: Survey) -> Iterator[Remark]:
    """Yield the sums at risk, and where the members of a wallet disagree."""
    yield from (Remark.note(0, "set", text, _LOWER_OPEN) for text in survey.routing.sentences())
    network = next(iter(profiles.values())).network
    w = with_quorum(WalletFacts(True, "", network, len(profiles), survey.t, 0), 1).w
    for key, what, listed_in, rules_in in (
        ("forward", "channel ", _channels_of, forward_rules),
        ("loop_out", "node:", _providers_of, loop_out_rules),
    ):
        mend = f"write the same `channels.{key}` at every member"
        listed = {role: listed_in(profile) for role, profile in profiles.items()}
        for item in sorted(set[bytes]().union(*listed.values())):
            if lacking := [role for role in profiles if item not in listed[role]]:
                text = f"`{key}` does not allow {what}{item.hex()[:12]} at {', '.join(lacking)}"
                left = len(profiles) - len(lacking)
                yield Remark.warning(0, "set", f"{text}; it needs {w} members, and has {left}", mend)
        words = [[rule.words() for rule in rules_in(each.channel_rules)] for each in profiles.values()]
        for name in ("channels", "open", "fee", "fee_share", "fees", "started_by"):
            if len({frozenset(rule.get(name) for rule in own) for own in words if own}) > 1:
                text = f"the members differ in `{key}.{name}`, so the strictest of each {w} decides"
                yield Remark.warning(0, "set", text, mend)
