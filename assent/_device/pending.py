"""Makes a newcomer's device a member once its link counts, and connects a device to a coordinator that it lacks."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack, closing, suppress

from assent._client.lane_request import fetch_lanes
from assent._client.records import wallets_of_client
from assent._client.session import ClientSession
from assent._client.wallet_import import take_common_wallets
from assent.events import Progress, ignore
from assent.node import Coordinator
from cluster.admin.member_files import read_members_file
from cluster.errors import ClusterError, PeerError
from cluster.joining.admission.invitation import CoordinatorAddress
from cluster.joining.admission.plan import Pending
from cluster.keys.seed import Keys, Seed
from cluster.members.board import Board
from cluster.members.exchange import Offer, accept
from cluster.process.carrier import Carrier, named_carrier
from cluster.process.config import read_config
from cluster.process.party import Party, opened
from cluster.process.pending import enter_roster, load_pending, still_pending
from cluster.storage.datadir import DataDir

__all__ = ["enter_if_admitted", "has_pending_coordinator", "require_member"]


def has_pending_coordinator(datadir: DataDir) -> bool:
    """Return True if a device has a coordinator that must run before its link can count."""
    coordinator = datadir if read_config(datadir).role == "coordinator" else datadir.beside("coordinator")
    return coordinator.pending_file.exists()


def require_member(datadir: DataDir, unlock: Callable[[DataDir], Seed], progress: Progress = ignore) -> None:
    """Store a newcomer's roster if its link counts by now, and else raise Waiting.

    `unlock` is called if a coordinator on another device must be asked, since it admits only a member's key. A
    viewer also fetches its wallets.
    """
    pending = load_pending(datadir)
    if has_pending_coordinator(datadir):
        raise still_pending(datadir, "its coordinator must keep running: `assent run`")
    if pending is None:
        raise still_pending(datadir)
    if enter_if_admitted(datadir):
        return
    try:
        seed = unlock(datadir)
    except ClusterError as error:
        if error.code != "passphrase-required":
            raise
        raise still_pending(datadir, "checking that needs the passphrase") from None
    with opened(datadir) as party, ExitStack() as stack:
        stack.callback(seed.wipe)
        keys = party.keys(seed)
        secret = keys.transport().secret
        board = pending.plan.board(party.part.identity)
        for address in _addresses(party, pending, board):
            with closing(Carrier(address, board, secret, party.config.socks)) as carrier:
                carrier.exchange(board.apply)
            if enter_roster(party, pending, board):
                if party.is_viewer:
                    _fetch_wallets(progress, party, keys)
                return
    raise still_pending(datadir)


def enter_if_admitted(datadir: DataDir, members_file: str | bytes = "") -> bool:
    """Return True if a party is a member, or is made one by a members file or its own device's coordinator."""
    pending = load_pending(datadir)
    if pending is None:
        return not datadir.pending_file.exists()
    if not members_file and (coordinator := datadir.beside("coordinator")).config_file.exists():
        with suppress(ClusterError):
            members_file = Coordinator(coordinator).export_members().file
    with opened(datadir) as party:
        board = pending.plan.board(party.part.identity)
        if members_file:
            accept(board, Offer(read_members_file(members_file, board).links), 0, board.apply)
        return enter_roster(party, pending, board)


def _fetch_wallets(progress: Progress, party: Party, keys: Keys) -> None:
    party.load_roster()
    client = ClientSession(progress, party, keys, wallets_of_client(party))
    with suppress(PeerError):  # a command that finds no wallet says how to fetch it
        take_common_wallets(client)
        fetch_lanes(client)


def _addresses(party: Party, pending: Pending, board: Board) -> list[CoordinatorAddress]:
    added = [member for member in pending.plan.proposal.edits.added if member.kind == "coordinator"]
    listed = [member for member in board.history.current.members.values() if member.kind == "coordinator"]
    moved = party.config.coordinators
    known = [
        CoordinatorAddress(moved.get(entry.name, entry.endpoint), entry.transport)
        for entry in (*added, *listed)
    ]
    return [*filter(None, [named_carrier(party.datadir)]), *known]
