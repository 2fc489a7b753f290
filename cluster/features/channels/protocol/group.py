"""Describes a channel wallet to the pure channel code."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from cluster.protocol.roster.roster import Holders, Roster
from cluster.protocol.wallets.channel_wallet import channel_spec
from cluster.protocol.wallets.origin import origin_of
from cluster.protocol.wallets.wallet import Wallet
from lightning.group import Group, certifying_quorum


def group_of(wallet: Wallet, roster: Roster | None = None) -> Group:
    """Return the public facts of a channel wallet. Raise ValueError for any other wallet.

    The group knows the wallet's earlier members, and with `roster` also those that its log has yet to reach.
    """
    first, holders = _first_group(wallet), wallet.holders
    newest = (None if roster is None else _newest(wallet, roster)) or holders
    if newest is None:
        return first
    own = first if holders is None else _held_by(first, holders)
    later = (_held_by(first, each) for each in _line(newest))
    return replace(own, sharings=(first, *filter(_has_valid_shape, later)))


def successor_of(wallet: Wallet, roster: Roster) -> Group | None:
    """Return the group to which the wallet's members may hand over its log: the next epoch, once that is final."""
    own_id = None if wallet.holders is None else wallet.holders.id
    final = (holders for holders in roster.final_shares if _is_of(wallet, holders))
    for holders in (each for newest in final for each in _line(newest)):
        group = _held_by(_first_group(wallet), holders)
        if (holders.parent and holders.parent.id) == own_id and _has_valid_shape(group):
            return group
    return None


def _first_group(wallet: Wallet) -> Group:
    charter = wallet.first_charter
    spec = channel_spec(charter)
    if spec is None:
        raise ValueError(f"{charter.name} is not a channel wallet")
    xpub = wallet.public.key.key
    members = tuple(member.identity for member in charter.members)
    return Group(
        charter.network, charter.wallet_id, xpub.public_key, xpub.chain_code, charter.t, spec.f, members
    )


def _held_by(first: Group, holders: Holders) -> Group:
    members = tuple(node.identity for node in holders.nodes)
    return replace(first, t=holders.t, members=members, epoch=holders.id)


def _newest(wallet: Wallet, roster: Roster) -> Holders | None:
    return next((holders for holders in roster.newest_shares if _is_of(wallet, holders)), None)


def _is_of(wallet: Wallet, holders: Holders) -> bool:
    origin = origin_of(wallet) if holders.wallet_id == wallet.wallet_id else None
    return origin is not None and origin.key_id == holders.key_id


def _line(newest: Holders) -> Iterator[Holders]:
    """Yield the holders of each epoch after the first, up to `newest`."""
    if newest.parent is not None:
        yield from _line(newest.parent)
    yield newest


def _has_valid_shape(group: Group) -> bool:
    try:
        certifying_quorum(group.t, group.n, group.f)
    except ValueError:
        return False
    return True
