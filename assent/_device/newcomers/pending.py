"""Makes a newcomer's device a member once its link counts, and connects a device to a coordinator that it lacks."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress

from assent._client.addresses.lane_request import fetch_lanes
from assent._client.datadir.records import wallets_of_client
from assent._client.members.roster_stores import known_roster_store, node_beside
from assent._client.new_wallets.wallet_import import take_common_wallets
from assent._client.session import ClientSession
from assent._device.newcomers.own_client import wallet_records
from assent.events import Progress, ignore
from assent.node import Coordinator, Node
from cluster.admin.control.status_replies import WalletShown
from cluster.admin.members.member_files import read_members_file
from cluster.errors import ClusterError, PeerError
from cluster.features.pairing.process.carrier import Carrier
from cluster.features.pairing.process.pending import (
    NODE_RUNS,
    coordinators_to_ask,
    enter_roster,
    load_pending,
    still_pending,
)
from cluster.features.pairing.protocol.admission.plan import Pending
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.party import Party, opened, own_identity_beside
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Keys, Seed
from cluster.protocol.members.exchange import Offer, accept
from cluster.protocol.messages.states import Stage

__all__ = [
    "enter_if_admitted",
    "has_pending_coordinator",
    "is_equipped",
    "runs_while_pending",
    "require_member",
]

_ENTER_S = 20.0


def has_pending_coordinator(datadir: DataDir) -> bool:
    """Return True if a device has a coordinator that must run before its link can count."""
    coordinator = datadir if read_config(datadir).role == "coordinator" else datadir.beside("coordinator")
    return exists(coordinator.pending_file)


def runs_while_pending(datadir: DataDir) -> bool:
    """Return True if a newcomer's device has a process to run before its link counts."""
    return has_pending_coordinator(datadir) or (
        read_config(datadir).role == "node" and bool(load_pending(datadir))
    )


def require_member(datadir: DataDir, unlock: Callable[[DataDir], Seed], progress: Progress = ignore) -> None:
    """Store a newcomer's roster if its link counts by now, and else raise Waiting.

    `unlock` is called if a coordinator on another device must be asked, since it admits only a member's key. A
    viewer also fetches its wallets.
    """
    pending = load_pending(datadir)
    if node := _waiting_node(datadir):
        is_running = process_at(node.control_socket)
        raise still_pending(datadir, NODE_RUNS if is_running else "its node must keep running: `assent run`")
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
        roster_store = pending.plan.roster_store(party.part.identity)
        for address in coordinators_to_ask(party, pending, roster_store):
            with closing(Carrier(address, roster_store, secret, party.config.socks)) as carrier:
                carrier.exchange(roster_store.apply)
            if enter_roster(party, pending, roster_store):
                if party.is_viewer:
                    _fetch_wallets(progress, party, keys)
                return
    raise still_pending(datadir)


def enter_if_admitted(datadir: DataDir, members_file: str | bytes = "") -> bool:
    """Return True if a party is a member, or is made one by a members file or its own device's coordinator."""
    pending = load_pending(datadir)
    if pending is None:
        return not exists(datadir.pending_file)
    if read_config(datadir).role == "node" and process_at(datadir.control_socket):
        return _import_at_waiting_node(datadir, members_file)
    node = node_beside(datadir)
    if node is not None and not exists(node.pending_file):
        return _enter_beside(datadir, pending, node)
    if not members_file and exists((coordinator := datadir.beside("coordinator")).config_file):
        with suppress(ClusterError):
            members_file = Coordinator(coordinator).export_members().file
    with opened(datadir) as party:
        roster_store = pending.plan.roster_store(party.part.identity)
        if members_file:
            accept(
                roster_store,
                Offer(read_members_file(members_file, roster_store).links),
                0,
                roster_store.apply,
            )
        return enter_roster(party, pending, roster_store)


def is_equipped(client: DataDir) -> bool:
    """Return False while a new client should wait for the node beside it to receive the wallets."""
    pending, node = load_pending(client), node_beside(client)
    if pending is None or node is None:
        return True
    named = {wallet.origin.wallet_id for wallet in pending.plan.proposal.edits.wallets}
    return not exists(node.pending_file) and named <= {
        bytes.fromhex(w.wallet_id) for w in _complete(Node(node))
    }


def _waiting_node(datadir: DataDir) -> DataDir | None:
    node = datadir if read_config(datadir).role == "node" else node_beside(datadir)
    return node if node is not None and exists(node.pending_file) else None


def _import_at_waiting_node(datadir: DataDir, members_file: str | bytes) -> bool:
    """Pass a members file to a node that waits for its link, and return True once it runs as a member."""
    node, text = (
        Node(datadir),
        members_file if isinstance(members_file, str) else members_file.decode(errors="replace"),
    )
    shown = node.import_members(text) if text else None
    me = own_identity_beside(datadir.database).hex()
    if shown is None or all(member.identity != me for member in shown.members):
        return False
    deadline = time.monotonic() + _ENTER_S
    while (exists(datadir.pending_file) or not node.is_running()) and time.monotonic() < deadline:
        time.sleep(0.05)
    return not exists(datadir.pending_file)


def _enter_beside(client: DataDir, pending: Pending, datadir: DataDir) -> bool:
    """Make a client a member, with the links and the wallets of the node beside it."""
    roster_store, node = known_roster_store(datadir), Node(datadir)
    wallets = _complete(node) if node.is_running() else []
    records = wallet_records(
        node, {wallet.name: (wallet.next_receive, wallet.next_change) for wallet in wallets}
    )
    with opened(client) as party:
        return enter_roster(party, pending, roster_store, records)


def _complete(node: Node) -> list[WalletShown]:
    return [wallet for wallet in node.wallets() if wallet.stage == Stage.COMPLETE]


def _fetch_wallets(progress: Progress, party: Party, keys: Keys) -> None:
    party.load_roster()
    client = ClientSession(progress, party, keys, wallets_of_client(party))
    with suppress(PeerError):  # a command that finds no wallet says how to fetch it
        take_common_wallets(client)
        fetch_lanes(client)
