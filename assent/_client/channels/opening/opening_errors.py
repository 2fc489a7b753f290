"""Adds a next step to the refusal of a trial or an opening."""

from __future__ import annotations

from msgspec.structs import replace

from assent._client.channels.host_link import refusal_error
from cluster.errors import ClusterError
from cluster.features.channels.protocol.members.orders import Refused as HostRefusal
from lightning.log.tags import Tag

__all__ = ["opening_error"]

_NEXT_STEPS: dict[str, str] = {
    "peer-unreachable": "check that it runs, and run this command again",
    "peer-error": "change what it names, or choose another peer",
    "peer-violation": "choose another peer",
    Tag.DELAY: "ask the peer for another delay, or raise channels.our_delay",
    Tag.TERMS: "ask the peer for other terms, or choose another peer",
    Tag.DUST: "ask the peer for another dust limit, or choose another peer",
    Tag.INITIAL_VALUE: "open a larger channel",
}
"""What helps, for the refusals that do not say it themselves."""

_PEERS_WORDS = {
    "pending channels exceed maximum": (
        "let your other channel with it confirm; lnd counts a cancelled one for 2,016 blocks, unless its owner finds "
        "it in `lncli pendingchannels` and runs `lncli abandonchannel`"
    ),
    "declined (channel-no-book)": "its owner must run `assent channel accept`",
}
"""What helps, by a part of the peer's error."""


def opening_error(refused: HostRefusal, lead: str) -> ClusterError:
    """Return the error for a failed trial or opening, with a next step."""
    advice = next((advice for words, advice in _PEERS_WORDS.items() if words in refused.reason), "")
    if refused.tag == "peer-error" and advice:
        refused = replace(refused, why=refused.reason, advice=advice)
    elif refused.tag in _NEXT_STEPS and not refused.advice:
        refused = replace(refused, advice=_NEXT_STEPS[refused.tag])
    return refusal_error(refused, lead)
