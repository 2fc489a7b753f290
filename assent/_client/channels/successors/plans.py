"""Stores what a started renewal asked for, and marks its channels in a list."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from assent._client.channels.listing import ChannelList
from assent._client.channels.opening.book_copies import BookCopies
from assent._client.channels.successors.finding import ENDING, Invitations, funding_ids, read_file
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.payment_state.channel_accounts import read_accounts
from assent._client.syncing.state import KnownWallet, stored_wallet
from cluster.errors import StateError
from cluster.features.channels.protocol.clients.requests import Status
from cluster.features.channels.protocol.reports import BookBits
from cluster.io.presence import exists, paths_in
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.party import opened
from cluster.protocol.records.client.channel_accounts import AccountStage
from cluster.protocol.requests.service.channel_results import Channel, ChannelPhase, short_id
from lightning.values import U32, Sats, Value, encode

__all__ = ["Plan", "PlanFile", "unfinished_renewals", "with_renewals"]

_ENDED = {AccountStage.CLOSING, AccountStage.CLOSED, AccountStage.RESOLVED, AccountStage.LOST}


class Plan(Value, frozen=True):
    """What a repeated command takes for the options that it leaves out."""

    sats: Sats
    we_fund: bool
    bits: BookBits | None
    payments_a_day: U32


class PlanFile:
    """The file `CHANNEL.plan` in `directory`."""

    def __init__(self, directory: Path, old: Channel) -> None:
        self.path = directory / f"{old.id}.plan"

    def read(self) -> Plan | None:
        """Return the plan, if there is one. Raise StateError if it is damaged."""
        return read_file(self.path, Plan) if exists(self.path) else None

    def store(self, plan: Plan | None) -> None:
        """Replace the plan, or delete it."""
        if plan is None:
            self.path.unlink(missing_ok=True)
        else:
            write_private(self.path, encode(plan))


def unfinished_renewals(datadir: DataDir, name: str) -> list[str]:
    """Return the ids of a wallet's channels that have a plan, and were open when last seen. This asks no host."""
    with opened(datadir, "client") as party:
        known = KnownWallet.of(wallet_of(wallets_of_client(party), name))
    paths = paths_in(BookCopies(datadir, known.wallet.wallet_id).directory, "[0-9a-f]" * 64 + ".plan")
    if not (planned := {path.stem for path in paths}):
        return []
    with stored_wallet(datadir, known) as wallet:
        accounts = read_accounts(wallet.ledger).values()
    return sorted(planned - {it.channel.hex() for it in accounts if it.stage in _ENDED})


def with_renewals(listing: ChannelList, status: Status, directory: Path) -> ChannelList:
    """Mark both channels of each renewal that this client has started and not finished."""
    marks = {}
    for old in listing.channels:
        if old.phase is ChannelPhase.OPEN and exists(PlanFile(directory, old).path):
            new = next(_successors(directory, status, listing.channels, old), None)
            command = f"`assent channel renew {short_id(old)}` continues"
            if new is None:
                marks[old.id] = f"its renewal has no successor yet; {command}, or gives up with --cancel"
            else:
                marks[old.id] = f"is being replaced by {short_id(new)}; {command}"
                marks[new.id] = f"replaces {short_id(old)}"
    return replace(
        listing, channels=tuple(replace(it, renewal=marks.get(it.id, "")) for it in listing.channels)
    )


def _successors(
    directory: Path, status: Status, channels: Sequence[Channel], old: Channel
) -> Iterator[Channel]:
    live = [it for it in channels if it.phase not in {*ENDING, ChannelPhase.FAILED}]
    ours = {payment_id.hex() for payment_id in funding_ids(old)}
    yield from (it for it in live if it.we_fund and it.id[:32] in ours)
    with suppress(StateError):  # the renewal itself reports a damaged file
        invitations = Invitations(directory, old)
        if (own := invitations.own) and own.taken:
            yield from (it for it in live if it.id == own.taken)
        elif own and (answer := invitations.answer(status, channels, own.sats)):
            yield answer
