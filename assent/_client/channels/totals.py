"""Adds up the abilities of a wallet's channels, and words their hindrances as warnings."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from assent._client.channels.stored_capacity import Totals
from assent._client.channels.warnings import too_few_coins
from cluster.features.channels.protocol.clients.abilities import abilities_of, receivable_of
from cluster.features.channels.protocol.clients.ability import Ability, Limit
from cluster.features.channels.protocol.clients.requests import Status
from cluster.protocol.requests.service.channel_results import (
    ChannelCondition,
    ChannelWarning,
    ChannelWarningCode,
)

__all__ = ["totals_of", "warnings_of"]


def totals_of(status: Status, must_stay_on: int) -> Totals:
    """Return what the certified channels can do together now."""
    by_id = abilities_of(status, must_stay_on)
    abilities = by_id.values()
    receivable = receivable_of(abilities)
    warnings = [*_wallet_warnings(by_id, len(set(status.awake)), must_stay_on)]
    if receivable.most_msat < sum(each.inbound_msat for each in abilities):
        warnings.append(too_few_coins(receivable.most_msat, status.missing_sats))
    sendable_msat = sum(each.sendable_msat for each in abilities)
    return Totals(sendable_msat, receivable.most_msat, tuple(warnings), receivable.ranges_msat)


def warnings_of(ability: Ability, missing_sats: int) -> tuple[ChannelWarning, ...]:
    """Return the warnings of one channel."""
    warnings = [ChannelWarning(ChannelWarningCode(each.code), each.line) for each in ability.hindrances]
    if ability.receivable_msat < ability.inbound_msat:
        warnings.append(too_few_coins(ability.receivable_msat, missing_sats))
    return tuple(warnings)


def _wallet_warnings(
    by_id: Mapping[bytes, Ability], awake: int, must_stay_on: int
) -> Iterator[ChannelWarning]:
    skipped: set[ChannelCondition | Limit] = set()
    told = [each for ability in by_id.values() for each in ability.hindrances]
    lacks_room = any(each.code is Limit.DISK_LOW for each in told)
    if (
        awake < must_stay_on
        and not lacks_room
        and any(
            each.condition in (ChannelCondition.MEMBERS_ASLEEP, ChannelCondition.HALTED)
            for each in by_id.values()
        )
    ):
        skipped.add(ChannelCondition.MEMBERS_ASLEEP)
        advice = next((each.do for each in told if each.tag == "members-asleep"), "start the others")
        yield ChannelWarning(
            ChannelWarningCode.MEMBERS_ASLEEP,
            f"nothing can be sent or received until {must_stay_on} members are awake, and the host sees {awake}; "
            f"{advice}",
        )
    for key, ability in by_id.items():
        for each in (each for each in ability.hindrances if each.code not in skipped):
            if each.code in (Limit.FROZEN, Limit.DISK_LOW, Limit.TOO_FEW_COINS, Limit.NO_VIEW):
                skipped.add(each.code)
                yield ChannelWarning(ChannelWarningCode(each.code), each.line)
            else:
                yield ChannelWarning(ChannelWarningCode(each.code), f"channel {key.hex()[:12]}: {each.line}")
