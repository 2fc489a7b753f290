"""Writes the records of a simulated node into a data directory, and reads them as `assent node log` does."""

from __future__ import annotations

import tempfile
from collections.abc import Iterable, Iterator
from itertools import islice
from pathlib import Path

from msgspec.structs import replace
from worlds.world import World

from assent._device.node_log.entries import Entry, RequestEntry
from assent._device.node_log.listing import read_log
from assent._device.node_log.selection import Selection
from cluster.admin.status.node_facts import backup_file_of
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.io.storage.store import Store
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import note, read
from cluster.protocol.roster.public_part import PublicPart, write_public_part
from cluster.signer.node.node import Node
from curve import tagged_hash


def stored(world: World, root: Path, name: str = "node0", *, with_backup: bool = True) -> DataDir:
    """Write a node's directory below `root`. Without the backup, the wallet's keys are unknown there."""
    datadir, seat = DataDir(Path(tempfile.mkdtemp(dir=root)), world.network), world.seats[name]
    datadir.create()
    # An air-gapped signer has no running machine.
    node = world.node(name) if isinstance(seat.machine, Node) else None
    entry = (world.roster if node is None else node.roster).node_ever(seat.identity.public)
    keys = entry.identity, entry.transport, entry.host_pubkeys, entry.signing_pubkeys
    part = PublicPart(1, world.network, "node", entry.name, *keys, (entry.role,), "", "")
    write_private(datadir.path / "public.json", write_public_part(part, seat.identity))
    write_private(datadir.config_file, f"role: node\nname: {entry.name}\nnetwork: {world.network}\n".encode())
    with Store.create(datadir.database) as store:
        store.append([note(RosterRecord(world.start_ms, encode(world.roster))), *seat.disk])
    for plan in node.keygen.plans.values() if with_backup else ():
        backup = backup_file_of(node, world.watch.judges[name], encode(world.roster), plan)
        write_private(datadir.backup_file(plan.charter.name), backup.file.encode())
    return datadir


def entries_in(datadir: DataDir, **selected) -> list[Entry]:
    """Return the entries of a log that must be whole."""
    with read_log(datadir, Selection(**selected)) as listing:
        assert listing.fault is None, listing.fault
        return list(listing.entries)


def requests_of(world: World, root: Path, name: str = "node0", **options) -> list[RequestEntry]:
    """Return the entries of a simulated node's requests."""
    return [it for it in entries_in(stored(world, root, name, **options)) if isinstance(it, RequestEntry)]


def repeat_last_request(datadir: DataDir, count: int, kinds: Iterable[str] = ()) -> None:
    """Append copies of the records since the last request, or of some `kinds` of them, with other ids and coins."""
    with Store.open(datadir.database) as store:
        records = list(store.read())
        records = records[max(index for index, it in enumerate(records) if it.kind == "request") :]
        signed = read(next(it for it in records if it.kind == "signed"))
        ids = signed.request_id, signed.spend_id, signed.outpoints[0][0]
        copies = _copies([it for it in records if not kinds or it.kind in kinds], ids, count)
        while batch := list(islice(copies, 5_000)):
            store.append(batch)


def _copies(records: list[Record], ids: tuple[bytes, ...], count: int) -> Iterator[Record]:
    for number in range(count):
        fresh = [tagged_hash("test/copy", old, number.to_bytes(4, "big")) for old in ids]
        for record in records:
            body = record.body
            for old, new in zip(ids, fresh, strict=True):
                body = body.replace(old, new)
            yield replace(record, body=body)
