"""Keeps clients' requests to close one channel apart, so that one which members refuse displaces no other."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from msgspec.structs import replace

from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.records import Closing, Note
from cluster.features.channels.host.troubles import Trouble, shown
from cluster.features.channels.protocol.clients.requests import HostedChannel
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.values import Refusal

_SHOWN_MS = 60_000


def is_contested(note: Note, client: bytes) -> bool:
    """Return True if another client's request waits."""
    return any(each.client != client for each in note.closes)


def stored_with(note: Note, request: Closing, *, force: bool) -> dict[str, object]:
    """Return the changes to a note that store a request in place of its client's last of that kind."""
    rivals = tuple(it for it in note.rivals if (it.client, it.is_forced) != (request.client, force))
    if not is_contested(note, request.client):
        return {"rivals": rivals, "forcing" if force else "closing": request}
    changes: dict[str, object] = {"rivals": (*rivals, replace(request, is_forced=force))}
    if not force and (last := note.closing) and last.client == request.client and not last.is_approved:
        changes["closing"] = None  # its refusal would be taken for that of the new request
    return changes


def drop(hosted: Hosted, request: Closing, why: Refusal) -> None:
    """End a request. If another close goes on, only its client is told, since the others would report a failure."""
    note = hosted.note
    if request not in note.closes:
        return
    if is_contested(note, request.client) or (note.is_shut_down and why.tag != Trouble.EXPIRED):
        hosted.close.refusals[request.client] = shown(why), hosted.wallet.context.now_ms + _SHOWN_MS
    else:
        hosted.amend(trouble=shown(why))
    hosted.amend(
        closing=None if note.closing == request else note.closing,
        forcing=None if note.forcing == request else note.forcing,
        rivals=tuple(each for each in note.rivals if each != request),
    )


def try_each(
    hosted: Hosted, requests: Iterable[Closing], attempt: Callable[[Hosted, Closing], Job[None]]
) -> Job[None]:
    """Attempt each request that still waits, and only then raise the first failure."""
    failure = None
    for request in requests:
        try:
            yield from attempt(hosted, request) if request in hosted.note.closes else ()
        except Refusal as refusal:
            failure = failure or refusal
    if failure is not None:
        raise failure


def shown_to(wallet: WalletParts, client: bytes, channel: HostedChannel) -> HostedChannel:
    """Return a channel's account with the recent refusal that only this client is told."""
    hosted = wallet.channels.get(channel.channel)
    if hosted is None or channel.phase in {ChannelPhase.FORCE_CLOSING, ChannelPhase.CLOSED}:
        return channel
    refused, until_ms = hosted.close.refusals.get(client, (None, 0))
    return replace(channel, trouble=refused) if wallet.context.now_ms < until_ms else channel
