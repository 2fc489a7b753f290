"""Drops the to-dos of a finished change of nodes that this device knows to have been carried out."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from msgspec.structs import replace

from assent._client.backups.copies import has_shares_outside
from assent._client.datadir.records import wallets_of_client
from assent._client.members.roster_stores import known_roster_store
from cluster.admin.control.member_replies import MembersShown
from cluster.admin.control.resharing_replies import ResharingShown
from cluster.admin.members.resharing_advice import for_new_backup, for_stolen_share
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.members.effective import chain_of

__all__ = ["without_finished_steps"]


def without_finished_steps(datadir: DataDir, shown: MembersShown) -> MembersShown:
    """Return the members without the requests for a backup that was verified here, or a move that was finished here."""
    finished = {step for r in shown.resharings if r.stage == "done" for step in _finished(datadir, r)}
    resharings = (
        replace(r, next_steps=tuple(step for step in r.next_steps if step not in finished))
        for r in shown.resharings
    )
    return replace(shown, resharings=tuple(resharings))


def _finished(datadir: DataDir, done: ResharingShown) -> Iterator[str]:
    name = done.holders.wallet
    with suppress(ClusterError):  # what cannot be read stays to be done
        roster_store = known_roster_store(datadir)
        for wallet_id, charter in roster_store.charters.items():
            if charter.name == name:
                chain = chain_of(roster_store.history, charter)
                if chain and has_shares_outside(datadir, wallet_id.hex(), chain.current.holders):
                    yield for_new_backup(name)
                if for_stolen_share(name) in done.next_steps and _is_moved(datadir, wallet_id):
                    yield for_stolen_share(name)


def _is_moved(datadir: DataDir, wallet_id: bytes) -> bool:
    client = datadir if read_config(datadir).is_client_or_viewer else datadir.beside("client")
    with opened(client, "client") as party:
        wallets = wallets_of_client(party).wallets.values()
        return any(entry.is_moved and entry.charter.wallet_id == wallet_id for entry in wallets)
