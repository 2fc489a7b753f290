"""A lost phone again: who it was in the roster, and what it starts from."""

from __future__ import annotations

from contextlib import suppress

from cluster.errors import ConfigError
from cluster.judge.profiles import Profiles, Texts
from cluster.keys.seed import Seed
from cluster.messages.codec import decode
from cluster.node.recovering import records_again
from cluster.phone.device import DEVICE_VERSION, DeviceRecord, sealed
from cluster.phone.parcel import Papers
from cluster.phone.world import World
from cluster.records.journal import RosterRecord, UsedRecord, note
from cluster.records.log import Record
from cluster.roster.roster import Roster
from cluster.settings.files import profile_of_texts
from cluster.wallets.backup import BackupError, read_backup

__all__ = ["GATEWAY_PORT", "again", "papers_of"]

GATEWAY_PORT = 7712
"""Where a cluster's door is, unless a link says otherwise."""


def papers_of(file: str) -> Papers:
    """What a backup file gives: no policy. ConfigError when it is none."""
    try:
        return Papers(read_backup(file.encode())[0].roster, (file,))
    except BackupError as error:
        raise ConfigError(f"this backup cannot be used: {error}") from None


def again(
    seed: Seed, papers: Papers, passkey: bytes, secret: bytes, gateway: str, world: World
) -> tuple[DeviceRecord, list[Record]]:
    """The device that has this seed; ConfigError when the roster has none."""
    roster, at_ms = decode(papers.roster, Roster), world.now().wall_ms
    keys = seed.keys(roster.network)
    identity = keys.identity().public
    node = roster.node(identity)
    if node is None and roster.role_of(identity) != "person":
        raise ConfigError(
            "these words are of no device of that wallet: look at the paper, and at the backup's name"
        )
    records = [note(RosterRecord(at_ms, papers.roster))]
    if node is not None and papers.backups:
        read = [read_backup(file.encode()) for file in papers.backups]
        records = records_again(read, keys, node, at_ms=at_ms, random=world.random)
        records += [
            note(UsedRecord(at_ms, receive, change), wallet_id) for wallet_id, receive, change in papers.used
        ]
    profiles = Profiles(profile_of_texts, roster.network)
    with suppress(ValueError):  # all or none: without a policy the node refuses, and its owner gives it one
        records += [
            note(profiles.adopt(Texts(text, base), wallet_id, at_ms=at_ms, policy_ms=at_ms), wallet_id)
            for wallet_id, text, base in papers.policies
        ]
    host = roster.coordinators[0].endpoint.removeprefix("tcp://").rpartition(":")[0]
    device = DeviceRecord(
        DEVICE_VERSION,
        "person" if node is None else "node",
        roster.name_of(identity),
        sealed(seed, secret, world),
        passkey,
        roster.network,
        gateway or f"{host}:{GATEWAY_PORT}",
    )
    return device, records
