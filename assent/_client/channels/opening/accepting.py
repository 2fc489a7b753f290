"""Gets the wallet ready for a channel that a peer opens, and writes the peer's command."""

from __future__ import annotations

import os
import shlex
import time
from dataclasses import dataclass

from msgspec import Struct
from msgspec.structs import replace

from assent._client.channels.dealing.sizes import BookSize
from assent._client.channels.following import poll_pause_s
from assent._client.channels.host_link import HostLink, refusal_error
from assent._client.channels.opening.books import check_can_deal, ensure_book, needs_book
from assent._client.channels.opening.mainnet import check_opening
from assent._client.channels.opening.reserve import reserve_sats
from assent._client.channels.peers import Peer, parse_address
from assent._client.keeping import keep
from assent._client.session import ClientSession
from cluster.errors import Refused, UsageError, one_line
from cluster.features.channels.protocol.accepting import AcceptChannels, OfferRule
from cluster.features.channels.protocol.clients.books import Taker
from cluster.features.channels.protocol.clients.requests import TRIAL_RUNS, Request, Status
from cluster.io.transport import listening_at
from cluster.protocol.requests.service.channel_results import Channel
from policy.profile.wording import sats

__all__ = ["Accepting", "Invitation", "accept_channels", "parse_invitation", "peer_command", "stop_accepting"]

USUAL_SATS = 1_000_000

_TRY_S = 150.0
_WILDCARDS = ("0.0.0.0:", "[::]:")


@dataclass(frozen=True, slots=True)
class Invitation:
    """The address that peers call and the local one, or else the `peer` to call. Empty values mean the default.

    A host that listens also calls `called_back`, and so has its address for the channel.
    """

    address: str = ""
    bind: str = ""
    peer: Peer | None = None
    sats: int | None = None
    called_back: Peer | None = None


class Accepting(Struct, frozen=True, kw_only=True):
    """The host's account after a change. A figure is None if too few members have reported it.

    Attributes:
        address: what the peer calls, or "" if the host has called it.
        listens: the host's local address, or "".
        is_fixed: True if that is in its config.yaml.
        peers: the node ids that may open a channel, or None for anyone.
        missing_sats: the coin that the wallet lacks for being paid in the new channel.
        reserve_sats: what each channel needs for that.
        command: what the owner of an lnd node runs.
        channel: the peer's channel, if it was waited for.
    """

    is_accepting: bool
    node_id: str
    listens: str
    is_fixed: bool
    address: str = ""
    min_sats: int | None = None
    max_sats: int | None = None
    peers: tuple[str, ...] | None = None
    missing_sats: int | None = None
    reserve_sats: int = 0
    command: str = ""
    channel: Channel | None = None


def parse_invitation(address: str, bind: str, peer: Peer | None, amount_sats: int | None) -> Invitation:
    """Parse `HOST[:PORT]` and the local `ADDRESS[:PORT]`. Raise UsageError if either is of no use."""
    address = address and parse_address(address)
    if address.startswith(_WILDCARDS) or (bind and not address):
        raise UsageError(
            "give the name or address by which peers reach the host, and its local one with --bind",
            code="invalid-endpoint",
        )
    if bind:
        has_port = ":" in bind.rpartition("]")[2]
        bind = parse_address(bind if has_port else f"{bind}:{address.rpartition(':')[2]}")
        if _local(bind) != bind:
            raise UsageError("--bind takes an IP address of the host, or 0.0.0.0", code="invalid-endpoint")
    return Invitation(address, bind, peer, amount_sats)


def accept_channels(
    client: ClientSession, link: HostLink, invitation: Invitation, size: BookSize
) -> Accepting:
    """Have the host listen or call the peer, and deal a book if it has none. Raise ClusterError if that fails."""
    status = link.demand()
    _amount_sats(status.acceptance.rule, invitation.sats)
    check_opening(link, status)
    peer = invitation.peer or invitation.called_back
    taker = Taker(None if peer is None else peer.node_id, we_fund=False)
    if needs_book(link, status, client.keys.identity().public, size, taker):
        check_can_deal(client, link, status, size)
    keep(client.party, fresh=True)
    if invitation.called_back is not None:
        _change(link, AcceptChannels(invitation.called_back.address, peer=invitation.called_back.node_id))
    asked = _request(link, status, invitation)
    status = ensure_book(client, link, _change(link, asked), size, taker)
    account, address = status.acceptance, "" if invitation.peer else asked.address
    rule = account.rule
    return replace(
        _described(link, status),
        address=address,
        min_sats=None if rule is None else rule.min_sats,
        max_sats=None if rule is None else rule.max_sats,
        peers=None if rule is None or rule.peers is None else tuple(peer.hex() for peer in rule.peers),
        missing_sats=account.missing_sats,
        reserve_sats=reserve_sats(status, 1),
        command=_lncli_line(status.node_id, address, _amount_sats(rule, invitation.sats)),
    )


def stop_accepting(link: HostLink) -> Accepting:
    """Have the host decline all offers. It still listens while a channel or its config.yaml needs that."""
    return _described(link, _change(link, AcceptChannels()))


def peer_command(link: HostLink, status: Status, peer: bytes, amount_sats: int) -> str:
    """Return the command by which a connected peer opens a channel. Raise Refused if it would be declined."""
    account = status.acceptance
    check_opening(link, status)
    if account.is_off:
        raise Refused(
            "the host declines all offers; run `assent channel accept` first", code="channel-refused"
        )
    if account.rule is not None and account.rule.peers is not None and peer not in account.rule.peers:
        raise Refused(
            "this peer may not open channels to us; name it in channels.accept in the members' policies",
            code="channel-refused",
        )
    return _lncli_line(status.node_id, "", _amount_sats(account.rule, amount_sats))


def _described(link: HostLink, status: Status) -> Accepting:
    account, node_id, listens = status.acceptance, status.node_id.hex(), one_line(status.listens)
    return Accepting(
        is_accepting=not account.is_off, node_id=node_id, listens=listens, is_fixed=account.is_fixed
    )


def _request(link: HostLink, status: Status, invitation: Invitation) -> AcceptChannels:
    if invitation.peer is not None:
        return AcceptChannels(invitation.peer.address, peer=invitation.peer.node_id)
    account = status.acceptance
    address = invitation.address or account.address or _usual_address(link, status)
    keeps_bind = account.is_fixed or address == account.address
    return AcceptChannels(address, invitation.bind or ("" if keeps_bind else _local(address)))


def _usual_address(link: HostLink, status: Status) -> str:
    """Return the address at which the host listens, or else the name by which the members reach it."""
    name = link.host().endpoint.removeprefix("tcp://").rpartition(":")[0]
    if status.listens.startswith(_WILDCARDS):
        return parse_address(f"{name}:{status.listens.rpartition(':')[2]}")
    return parse_address(status.listens or name)


def _local(address: str) -> str:
    return listening_at(f"tcp://{address}").removeprefix("tcp://")


def _change(link: HostLink, asked: AcceptChannels) -> Status:
    request_id = os.urandom(32)
    started = time.monotonic()
    while (refused := (status := link.ask(Request(asked), request_id)).refused) is not None:
        if refused.tag != TRIAL_RUNS:
            raise refusal_error(refused, "nothing was changed")
        if time.monotonic() > started + _TRY_S:
            raise refusal_error(refused, "run this command again")
        link.connection.wait(lambda: False, poll_pause_s(started))
    return status


def _amount_sats(rule: OfferRule | None, wanted_sats: int | None) -> int:
    if rule is None:
        return wanted_sats or USUAL_SATS
    least, most = sats(rule.min_sats), sats(rule.max_sats)
    if rule.max_sats < max(1, rule.min_sats):
        raise Refused(
            f"the members accept no channel below {least}, and their caps allow {most}; set channels.total and "
            "channels.max in their policies",
            code="channel-refused",
        )
    if wanted_sats is not None and not rule.min_sats <= wanted_sats <= rule.max_sats:
        raise Refused(
            f"the members accept channels of {least} to {most}, not {sats(wanted_sats)}; choose another amount",
            code="channel-refused",
        )
    return wanted_sats or min(max(USUAL_SATS, rule.min_sats), rule.max_sats)


def _lncli_line(node_id: bytes, address: str, amount_sats: int) -> str:
    where = ("--node_key", node_id.hex(), *(("--connect", address) if address else ()))
    terms = "--local_amt", str(amount_sats), "--private", "--channel_type", "taproot"
    return shlex.join(("lncli", "openchannel", *where, *terms))
