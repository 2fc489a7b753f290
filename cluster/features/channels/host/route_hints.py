"""Works out the route hint that a payee behind us needs. No gossip names either of its hops."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from cluster.features.channels.host.forwarding.forward_screening import obstacle, unlisted
from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.news import blank_news
from cluster.features.channels.host.receiving.hints import Hints
from cluster.features.channels.host.troubles import Trouble, shown
from cluster.features.channels.protocol.clients.payments import MAX_PATHS, AskHint, News
from lightning.invoices import Hint
from lightning.log.queries import is_usable, receivable_msat
from lightning.log.state import Channel
from lightning.values import Refusal
from policy.judging.lightning.channel_tags import NO_ROUTING

_SEE = "see `assent pages get-inbound-liquidity#forward-payments`"


def hint_news(wallet: WalletParts, hints: Hints, asked: AskHint) -> News:
    """Return the answer to `AskHint`. Raise Refusal if nothing could be forwarded to the channel."""
    if len(wallet.members.reports()) < wallet.group.w:
        raise wallet.log.obstacle()
    ours, state = _hop(wallet, hints, asked.channel), wallet.records.state
    if asked.upstream is not None:
        _hop(wallet, hints, asked.upstream)
    payee = wallet.channels[asked.channel].note.peer
    others = (it for it in state.channels if it.proposal.peer != payee and asked.upstream in (None, it.id))
    if not (usable := [it for it in others if _is_open(wallet, it.id)]):
        raise Refusal(NO_ROUTING, "payments must come through an open channel with another peer", f"{_SEE}")
    if not (sources := [it for it in usable if hints.own_hop(it.id)]):
        raise Refusal(NO_ROUTING, f"{unlisted(wallet, usable[0].id)}", f"{_SEE}")
    paths = tuple((first, ours) for first in _first_hops(wallet, hints, sources)) or ((ours,),)
    stopped = _stopped(wallet, sources, wallet.channels[asked.channel].channel)
    return replace(blank_news(wallet), hint=paths, forwards_stopped=shown(stopped) if stopped else None)


def _hop(wallet: WalletParts, hints: Hints, channel_id: bytes) -> Hint:
    name = f"channel {channel_id.hex()[:12]}"
    if not _is_open(wallet, channel_id):
        raise Refusal(Trouble.WRONG_PHASE, f"{name} is not open", "see `assent channel list`")
    if hop := hints.own_hop(channel_id):
        return hop
    raise Refusal(NO_ROUTING, f"{unlisted(wallet, channel_id)}", f"{_SEE}")


def _is_open(wallet: WalletParts, channel_id: bytes) -> bool:
    hosted = wallet.channels.get(channel_id)
    return (
        hosted is not None and hosted.logged is not None and is_usable(hosted.logged) and not hosted.is_ending
    )


def _first_hops(wallet: WalletParts, hints: Hints, sources: Sequence[Channel]) -> list[Hint]:
    """Return the peers' hops into us: first those of connected peers, and then those that can carry most."""
    ranked = sorted(sources, key=lambda it: (wallet.channels[it.id].connection is None, -receivable_msat(it)))
    return [hints.paths([it.id])[0][-1] for it in ranked if hints.forwarding(it.id)][:MAX_PATHS]


def _stopped(wallet: WalletParts, sources: Sequence[Channel], target: Channel) -> Refusal | None:
    if all(obstacles := [obstacle(wallet, source, target) for source in sources]):
        return obstacles[0]
    return None
