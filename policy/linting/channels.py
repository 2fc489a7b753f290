"""Lint checks for the `channels:` section."""

from __future__ import annotations

from collections.abc import Iterator

from policy.exposure.places import clauses_of
from policy.linting.remarks import Known, Remark
from policy.linting.routing import routing, without_witnesses
from policy.profile.channels import COMMITMENT_RATE, MAINNET_COMMITMENT_RATE, ChannelRule, total_cap
from policy.profile.profile import Profile
from policy.profile.wording import rate, sats
from taproot import Network

_CLIENT_BLOCKS, _CLIENT_FEE_SATS, _CLIENT_FEE_SHARE = 2_000, 5, 100


def channels(profile: Profile, known: Known) -> Iterator[Remark]:
    """Yield remarks on the profile's limits for Lightning channels."""
    rule = profile.channels
    if rule is not None:
        yield from routing(profile, rule, known)
        yield from _section(profile, rule)
    if known.has_only_electrum:
        yield from without_witnesses(profile)
    if not profile.channel_rules:
        for clause in clauses_of(profile, below=False):
            if clause.key in {"funds_channel", "by_channel"} and clause.value:
                text = "never holds, because the profile allows no channels"
                yield Remark.warning(clause.line, clause.key, text, "write a `channels` section")


def _section(profile: Profile, rule: ChannelRule) -> Iterator[Remark]:
    def warning(key: str, text: str, mend: str) -> Remark:
        return Remark.warning(rule.line, f"channels{key}", text, mend)

    at_risk = sats(sum(cap for _, cap in rule.dealers))
    yield Remark.note(
        rule.line, "channels.dealers",
        f"are trusted while they deal: with the host and a peer they could take {at_risk}, whatever the budgets",
        "name only an air-gapped signer, and keep the caps low",
    )  # fmt: skip
    if profile.network is Network.MAINNET and all(each.total_sats is None for each in profile.channel_rules):
        text = "is missing, so this node approves no channel on mainnet"
        yield warning(".total", text, "write the most that you could afford to lose in all channels together")
    cap = total_cap(profile.channel_rules, profile.network)
    if cap and rule.accept is not None and rule.accept.min_sats > cap:
        yield warning(".accept.min", "is above `total`, so no peer can open a channel", "lower it")
    if rule.accept is not None and rule.accept.min_sats > rule.max_sats:
        yield warning(
            ".accept.min", "is above `max`, so no peer can open a channel", "lower it, or raise `max`"
        )
    if rule.reserve_sats * 100 < rule.max_sats:
        text = "is below 1% of `max`, which peers usually demand"
        yield warning(".reserve", text, f"write {sats(-(-rule.max_sats // 100))}")
    is_mainnet = profile.network is Network.MAINNET
    if rule.commitment_rate < (least := MAINNET_COMMITMENT_RATE if is_mainnet else COMMITMENT_RATE):
        text = "is below what lnd may propose, and at a higher rate the channel cannot pay"
        yield warning(".commitment_rate", text, f"write {rate(least)}")
    if rule.payments.blocks < _CLIENT_BLOCKS:
        text = f"is below the {_CLIENT_BLOCKS:_} blocks that clients ask for, so it refuses their payments"
        yield warning(".payments.blocks", text, "leave it out")
    if rule.payments.fee_sats < _CLIENT_FEE_SATS or rule.payments.fee_share < _CLIENT_FEE_SHARE:
        text = f"refuses the default fee cap of clients: 1% of the amount, at least {sats(_CLIENT_FEE_SATS)}"
        yield warning(".payments", text, "raise it, or name a lower cap with each payment")
    # On mainnet, `commitment_rate` allows for a spike itself.
    if rule.exit_rate <= min(rule.commitment_rate, COMMITMENT_RATE if is_mainnet else rule.commitment_rate):
        yield warning(
            ".exit_rate", "is not above `commitment_rate`, so it prepares for no fee spike", "raise it"
        )
