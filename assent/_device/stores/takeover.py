"""Makes a standby the writer, and gets its wallets ready."""

from __future__ import annotations

from msgspec import Struct

from assent._client.datadir.held_programs import Hold, hold_of
from assent._client.datadir.records import wallets_of_client
from assent._client.keeping import NotKept, keep_all, unlock_store
from assent._client.members.known import node_beside
from assent._client.payments.commands.missed_requests import ask_for_missed
from assent._client.session import ClientSession
from assent._client.stored_log.remote import Remote, last_writer, local_log
from assent._client.stored_log.role import Role, place_of, read_role
from assent._client.stored_log.uploading import Uploads
from assent._client.syncing.state import KnownWallet, open_wallet
from assent._client.takeover.taking import take_over
from assent._device.monitoring.client_store import KeyChange, has_next_key
from assent._device.monitoring.readings import key_change_of
from assent._device.stores.client_store import ClientStore
from assent._device.stores.client_store_checks import api_reminder
from assent._device.stores.events import Caution, Step
from assent.events import Progress
from cluster.errors import ClusterError, StateError
from cluster.io.presence import exists
from cluster.io.state_store.findings import StoreFault
from cluster.io.state_store.protocol import StoreLoginRefused, StoreUnavailable
from cluster.io.storage.datadir import NEXT_KEY, DataDir
from cluster.process.control_socket import process_at
from cluster.process.party import opened
from cluster.protocol.keys.seed import Keys

__all__ = ["NO_NODE", "TookOver", "catch_up_wallets", "take_over_client"]

NO_NODE = Caution(
    "there is no node beside this client, so as the writer it does not learn of `assent member suspend`, and "
    "serves a stolen device until that is removed; prefer a standby on a computer with a node"
)
_NEXT_KEY = Caution(
    "a new key for this client has been proposed on another computer, and this copy stops once that change counts; "
    "if that computer is lost, have the change withdrawn or refused (`assent member list`)"
)
_FORMER_KEY = Caution(
    "this copy has a former key of the client; use the computer with the new key, and see `assent doctor` here"
)


class TookOver(Struct, frozen=True):
    """This directory is the writer of `client`. `previous` is the host that was, or None if nothing has changed."""

    client: str
    previous: str | None
    records: int
    has_node: bool
    service_running: bool
    held: tuple[Hold, ...]


def take_over_client(client: ClientStore, progress: Progress, *, accepts_loss: bool = False) -> TookOver:
    """Make this directory the writer, with the store's log. This can be repeated."""
    datadir, previous = client.datadir, None
    _note_key_change(datadir, progress)
    with client.connected() as remote:
        if not _is_sound_writer(remote):
            progress(Step(f"taking the client's log from {remote.store.where}"))
            previous = take_over(remote, progress, accepts_loss=accepts_loss).host
    unlock_store(datadir, client.keys)
    catch_up_wallets(datadir, client.keys, progress)
    try:
        keep_all(datadir, fresh=True)
    except NotKept as error:
        if error.code in ("not-writer", "log-replaced"):
            raise StateError(
                "another computer took over right after this one, so this is a standby again; use that machine",
                code="takeover-lost",
            ) from None
        if error.code != "store-pending":
            raise
        progress(Caution(str(error)))
    with opened(datadir, "client") as party:
        wallets = wallets_of_client(party)
        if (api := api_reminder(party)) is not None:
            progress(Caution(f"{api.text}; {api.do}"))
        return TookOver(
            client=party.config.name,
            previous=previous,
            records=party.store.height,
            has_node=node_beside(datadir) is not None,
            service_running=bool(process_at(datadir.control_socket)),
            held=tuple(hold for wallet_id in wallets.by_id if (hold := hold_of(wallets, wallet_id))),
        )


def catch_up_wallets(datadir: DataDir, keys: Keys | None, progress: Progress) -> None:
    """Index the log and scan the chain. With `keys`, also hold the client if the cluster knows later requests."""
    with opened(datadir, "client") as party:
        wallets = wallets_of_client(party)
        for name, entry in wallets.wallets.items():
            progress(Step(f"wallet {name}: indexing its payments and scanning the chain"))
            try:
                with open_wallet(progress, datadir, KnownWallet.of(entry), party) as wallet:
                    wallet.sync()
                    if keys is not None:
                        ask_for_missed(ClientSession(progress, party, keys, wallets), wallet)
                    wallet.online()
            except ClusterError as error:
                progress(Caution(f"wallet {name} is not up to date yet: {error}"))


def _note_key_change(datadir: DataDir, progress: Progress) -> None:
    if has_next_key(datadir):
        return
    if (change := key_change_of(datadir)) is KeyChange.DONE:
        progress(_FORMER_KEY)
    elif change is KeyChange.PROPOSED:
        # Approving it suspends the present key, which must only pause the open payments.
        if not exists(datadir.next_key_date_file.parent):
            datadir.beside(NEXT_KEY).create()
        datadir.next_key_date_file.touch(0o600)
        progress(_NEXT_KEY)


def _is_sound_writer(remote: Remote) -> bool:
    """Return True if the store takes this directory's log as the writer's, so that none of it need be set aside."""
    if read_role(remote.datadir).role is not Role.WRITER:
        return False
    try:
        with local_log(remote.datadir) as log:
            log.verify(0, log.height)
            writer = last_writer(log)
        Uploads(remote.datadir).upload(remote)
    except (StoreUnavailable, StoreLoginRefused):
        raise  # this says nothing about the log
    except (ClusterError, StoreFault):
        return False
    return writer is not None and writer.place == place_of(remote.datadir)
