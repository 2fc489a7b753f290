"""Gets the route hint that a payee behind us needs, and gives our own host one from a peer's owner."""

from __future__ import annotations

import re
from contextlib import suppress

from msgspec import convert

from assent._client.channels.host_link import HostLink, refusal_error
from assent._client.channels.listing import find_channel, invalid_account
from assent._client.channels.news_line import news_line
from assent._client.channels.opening.book_copies import BookCopies
from assent._client.session import ClientSession
from cluster.errors import ClusterError, ConfigError, UsageError, one_line
from cluster.features.channels.protocol.clients.payments import AskHint, Paths, UseHint
from cluster.features.channels.protocol.clients.requests import Status
from cluster.io.presence import exists
from cluster.io.storage.files import read_file, write_private
from cluster.protocol.requests.service.channel_results import Channel, HintHop, RouteHint
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.wallet import Wallet
from lightning.invoices import Hint
from lightning.values import digest

__all__ = ["parse_hint", "restore_hints", "route_hint", "use_route_hint"]

_HOP = re.compile(r"([0-9a-f]{66}):([0-9]{1,20}):([0-9]{1,10}):([0-9]{1,10}):([0-9]{1,5})")

_ONE_HOP = "no other peer has sent its forwarding terms, so only our own peers can pay by this hint"


def route_hint(client: ClientSession, wallet: Wallet, channel: str, upstream: str = "") -> RouteHint:
    """Return the hint for the peer of a channel. Raise Refused unless the members forward to it."""
    with news_line(client, _checked(wallet)) as line:
        channels = _channels(HostLink(line.connection, wallet))
        payee = find_channel(channels, channel)
        source = bytes.fromhex(find_channel(channels, upstream).id) if upstream else None
        news = line.ask(AskHint(bytes.fromhex(payee.id), source))
    if news.refused is not None:
        raise refusal_error(news.refused, "there is no route hint")
    if not news.hint:
        raise invalid_account(ValueError("its route hint is empty"))
    warnings = [_ONE_HOP] if len(news.hint[0]) == 1 else []
    if (stop := news.forwards_stopped) is not None:
        warnings.append(f"the members refuse forwards now: {one_line(stop.reason)} ({stop.tag})")
    paths = tuple(tuple(map(_shown, path)) for path in news.hint)
    return RouteHint(payee.id, payee.peer, _text(news.hint), paths, tuple(warnings))


def use_route_hint(client: ClientSession, wallet: Wallet, channel: str, paths: Paths) -> Channel:
    """Have all new invoices name a channel by `paths`, or by none if they are empty. Return the channel."""
    with news_line(client, _checked(wallet)) as line:
        link = HostLink(line.connection, wallet)
        channel_id = find_channel(_channels(link), channel).id
        if (refused := line.ask(UseHint(bytes.fromhex(channel_id), paths)).refused) is not None:
            raise refusal_error(refused, "the route hint was not stored")
        folder = BookCopies(client.party.datadir, wallet.wallet_id).made_directory()
        write_private(folder / f"{channel_id}.hint", _text(paths).encode() if paths else b"")
        return find_channel(_channels(link), channel_id)


def restore_hints(client: ClientSession, wallet: Wallet, status: Status) -> list[str]:
    """Give the host this client's hints for the channels that have none. Return a warning for each that fails."""
    folder, warnings = BookCopies(client.party.datadir, wallet.wallet_id).directory, []
    for key in (it.channel.hex() for it in status.channels if it.facts and not it.facts.uses_hint):
        try:
            if exists(path := folder / f"{key}.hint") and (text := read_file(path)):
                use_route_hint(client, wallet, key, parse_hint(text.decode(errors="replace")))
        except ClusterError as error:
            warnings.append(f"channel {key[:12]} needs `assent channel use-hint` again: {error}")
    return warnings


def parse_hint(text: str | None) -> Paths:
    """Return the paths of a `RouteHint.hint`, or none for None. Raise UsageError if it is malformed or incomplete."""
    if text is None:
        return ()
    with suppress(ValueError, OverflowError):
        hops = [[_fields(hop) for hop in path.split(",")] for path in text.strip().split("/")[:-1]]
        paths: Paths = convert(hops, Paths)
        if paths and _text(paths) == text.strip():
            return paths
    raise UsageError(
        "the route hint is malformed or incomplete; copy the whole word that `assent channel hint` prints at the peer",
        code="invalid-hint",
    )


def _fields(hop: str) -> dict[str, object]:
    if (found := _HOP.fullmatch(hop)) is None:
        raise ValueError
    values = bytes.fromhex(found[1]), *map(int, found.groups()[1:])
    return dict(zip(Hint.__struct_fields__, values, strict=True))


def _text(paths: Paths) -> str:
    """Join the paths, and add a checksum, since one wrong digit would make every invoice unpayable."""
    hops = (
        (f"{it.source.hex()}:{it.scid}:{it.base_msat}:{it.ppm}:{it.delta}" for it in path) for path in paths
    )
    return "/".join((*map(",".join, hops), digest("route-hint", paths).hex()[:8]))


def _shown(hop: Hint) -> HintHop:
    return HintHop(hop.source.hex(), str(hop.scid), hop.base_msat, hop.ppm, hop.delta)


def _channels(link: HostLink) -> tuple[Channel, ...]:
    return link.listing(link.demand()).channels


def _checked(wallet: Wallet) -> Wallet:
    if not is_channel_wallet(wallet.charter):
        raise ConfigError(
            f"wallet {wallet.charter.name} is not a channel wallet; name one that is",
            code="no-channel-wallet",
        )
    return wallet
