"""Finds the channels under `channels.forward` that have ended or soon will, since a successor has another id."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from cluster.admin.channel_replies import ChannelFinding
from cluster.features.channels.admin.findings import INFO, WARNING
from cluster.features.channels.protocol.ability import Ability, Limit
from cluster.features.channels.protocol.requests import Status
from cluster.protocol.requests.channel_results import ChannelCondition

__all__ = ["forwarding_findings"]

_CODE = "channel-forwarding"
_LIST = "under channels.forward in every member's policy, which waits for the cooldown"


def forwarding_findings(
    status: Status, abilities: Mapping[bytes, Ability], must_stay_on: int
) -> Iterator[ChannelFinding]:
    """Yield at most one finding for each listed channel. Too few members would give a false picture."""
    if not status.forward_list or len(set(status.awake)) < must_stay_on:
        return
    listed = dict(status.forward_list)
    peers = {each.channel: each.peer for each in status.channels}
    peers |= {each.id: each.proposal.peer for each in status.state.channels}
    live = [
        key
        for key, it in abilities.items()
        if it.condition not in (ChannelCondition.CLOSING, ChannelCondition.ENDED)
    ]
    for key in listed:
        later = live[live.index(key) + 1 :] if key in live else live
        successors = [other for other in later if peers[other] == peers.get(key)]
        is_replaced = any(other in listed for other in successors)
        successor = successors[-1] if successors else None
        if key not in live:
            yield _replaced(key) if is_replaced else _gone(key, successor)
        elif not is_replaced:
            yield from _of_open(key, abilities[key], successor)


def _replaced(key: bytes) -> ChannelFinding:
    text = f"channels.forward still lists {_name(key)}, which is not open"
    return ChannelFinding(_CODE, INFO, text, "give its peer a new `assent channel hint`, and remove it there")


def _gone(key: bytes, successor: bytes | None) -> ChannelFinding:
    text = (
        f"channels.forward lists {_name(key)}, which is not open, so nothing is forwarded to or from its peer"
    )
    do = "remove it from the members' policies, and list any channel that you open in its place"
    return ChannelFinding(_CODE, WARNING, text, do if successor is None else _list_advice(successor))


def _of_open(key: bytes, ability: Ability, successor: bytes | None) -> Iterator[ChannelFinding]:
    if any(hindrance.code is Limit.BOOK_LOW for hindrance in ability.hindrances):
        text = f"{_name(key)} will close by itself when its book is used up, and forwarding with its peer then stops"
        do = f"run `assent channel renew {key.hex()[:12]}` now, and list the successor {_LIST}"
        yield ChannelFinding(_CODE, WARNING, text, do if successor is None else _list_advice(successor))
    elif successor is not None:
        text = f"channels.forward lists {_name(key)}, but not the newer {_name(successor)} with the same peer"
        yield ChannelFinding(_CODE, INFO, text, f"if that replaces it, {_list_advice(successor)}")


def _list_advice(successor: bytes) -> str:
    return (
        f"list {successor.hex()} {_LIST}, and then give its peer `assent channel hint {successor.hex()[:12]}`"
    )


def _name(channel_id: bytes) -> str:
    return f"channel {channel_id.hex()[:16]}"
