"""Gives the client and coordinator beside a renewed node the keys that follow from its new seed phrase.

They keep their data directories, so payments, labels, settings and the phones' parcels stay. Each step can be repeated.
"""

from __future__ import annotations

from collections.abc import Iterator

from assent._client.members.roster_stores import known_roster_store
from assent._device.directory.datadir import make_part
from assent._device.renewal.client_plan import plan_seed, read_plan
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private, write_public
from cluster.process.device_connection import now
from cluster.process.party import Party, opened, own_identity_beside, public_file, seal_seed, unseal_seed
from cluster.process.settings.config import COMPANION_ROLES
from cluster.protocol.keys.sealed import cost_of
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.device_members import beside
from cluster.protocol.members.exchange import Offer, accept, everything
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Member
from cluster.protocol.roster.public_part import write_public_part

__all__ = ["due_companions", "renew_companions", "share_roster_store", "write_keys"]


def due_companions(datadir: DataDir, roster_store: RosterStore) -> Iterator[tuple[DataDir, Member]]:
    """Yield each directory beside a node whose keys were replaced with the node's, and that lacks its new seed."""
    joined = (e.edits for e in roster_store.history.current.line() if e.edits.renewed)
    edits = next((e for e in joined if any(new.entry.identity == roster_store.me for new in e.nodes)), None)
    for member in () if edits is None else beside(roster_store, roster_store.me):
        place = datadir.beside(member.kind)
        if member.kind in COMPANION_ROLES and member.replaces == own_identity_beside(place.database):
            plan = read_plan(place)
            if plan is None or plan.identity != member.identity:
                yield place, member


def renew_companions(datadir: DataDir, passphrase: bytes) -> None:
    """Change the keys of a stopped device's coordinator, and give its client the seed for `change_client_key`."""
    roster_store = known_roster_store(datadir)
    for place, member in due_companions(datadir, roster_store):
        node_seed = unseal_seed(datadir, passphrase)
        seed = node_seed.beside(member.kind)
        node_seed.wipe()
        is_here = seed.keys(datadir.network).identity().public == member.identity
        if is_here and member.kind == "client":
            plan_seed(place, seed, passphrase)
        else:
            sealed = seal_seed(seed, passphrase, cost_of(read_private(datadir.seed_file), purpose="seed"))
            with opened(place) as party:
                share_roster_store(roster_store, party)
                if is_here:  # otherwise its successor runs on another device
                    write_keys(party, member, seed, sealed)
        seed.wipe()


def share_roster_store(source: RosterStore, party: Party) -> None:
    """Store what a stopped party lacks of another roster store on its device. A client takes only the links."""
    roster_store, offer = party.need_roster_store(), everything(source)
    taken = Offer(offer.links) if party.config.role == "client" else offer
    accept(roster_store, taken, now().wall_ms, party.append_to_roster)


def write_keys(party: Party, member: Member, seed: Seed, sealed: bytes) -> None:
    """Replace a stopped party's seed file by `sealed`, and its public keys by those of `seed`."""
    part = make_part(party.config, seed, member.endpoint, (), member.person)
    write_private(party.datadir.seed_file, sealed)
    # Last, because this file shows whether the change is still due.
    write_public(
        public_file(party.datadir), write_public_part(part, seed.keys(party.config.network).identity())
    )
