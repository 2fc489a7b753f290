"""Turns a state store on for the node and the client of a device."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace

from msgspec import Struct

from assent._client.keeping import uses_store
from assent._client.stored_log.role import Role, read_role
from assent._device.stores.client_store import ClientStore
from assent._device.stores.events import Caution, Step
from assent._device.stores.logins import (
    check_separate,
    has_login,
    warn_of_shared_directory,
    warn_of_shared_login,
)
from assent._device.stores.server_checks import check_server, warn_of_server
from assent._device.stores.state_store import NodeStore, StoreSummary, store_error
from assent.events import Progress, ignore
from assent.node import Node
from cluster.errors import ClusterError, ConfigError, StateError
from cluster.io.presence import exists
from cluster.io.state_store.config import StoreLocation
from cluster.io.state_store.findings import Seen, StoreFault, judge
from cluster.io.state_store.mark import Mark
from cluster.io.state_store.mark_file import MarkFile
from cluster.io.state_store.protocol import FIRST_VERSION, KeyValue, KeyVersion, StateStore
from cluster.io.state_store.reading import look
from cluster.io.storage.datadir import DataDir
from cluster.process import state_mirror
from cluster.process.live_settings import store_digest
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.process.settings.config_edit import store_state_store
from cluster.protocol.keys.seed import Keys, Seed

__all__ = ["StoreInUse", "renew_stores", "stores_of", "use_on_device"]

OpenSeed = Callable[[DataDir], Seed]


class StoreInUse(Struct, frozen=True):
    """Who uses the store at `where` now. `role` is the client's, `writer` or `standby`."""

    where: str
    node: bool
    client: StoreSummary | None
    role: Role | None


def stores_of(datadir: DataDir, only: str | None, open_seed: OpenSeed) -> dict[str, NodeStore | ClientStore]:
    """Return the stores that the device's node and client have, by role. Raise ConfigError if there is none."""
    stores: dict[str, NodeStore | ClientStore] = {
        role: NodeStore(place, open_seed) if role == "node" else ClientStore(place, open_seed)
        for role, place in _parties(datadir).items()
        if only in (None, role) and read_config(place).state_store is not None
    }
    if not stores:
        raise ConfigError(
            f"this {only or 'device'} has no `state_store:` section in its config.yaml; run `assent store use WHERE`",
            code="no-state-store",
        )
    return stores


def renew_stores(
    stores: dict[str, NodeStore | ClientStore], confirm: Callable[[int], bool], progress: Progress
) -> dict[str, StoreSummary]:
    """Rewrite the only store, or those of two that need it. The client's comes first, since payments wait for it."""
    results: dict[str, StoreSummary] = {}
    for role, store in sorted(stores.items()):
        if len(stores) > 1 and (checked := store.check(ignore)).good:
            results[role] = checked
        else:
            warn_of_server(store.datadir, progress)
            results[role] = store.renew(confirm, progress)
            progress(Step(f"the {role}'s store is renewed"))
    return results


def use_on_device(
    datadir: DataDir, location: StoreLocation, only: str | None, open_seed: OpenSeed, progress: Progress
) -> StoreInUse:
    """Test a store and turn it on, for the role `only` or for all that can safely share it. This can be repeated."""
    parties = _parties(datadir)
    chosen = {role: place for role, place in parties.items() if only in (None, role)}
    if not chosen:
        raise ConfigError(f"{datadir.path}: this device has no {only or 'node or client'}", code="wrong-role")
    summary = role = None
    may_have_standbys = "client" in parties and uses_store(parties["client"])
    is_shared = len(chosen) == 1 or _can_share(datadir, chosen["client"], location)
    if client := chosen.get("client"):
        summary = ClientStore(client, open_seed).use(location, progress)
        role = read_role(client).role
    if not is_shared:
        advice = "give it a login or directory of its own with `assent store use WHERE --only node`"
        progress(Caution(f"nothing has changed for the node, whose copy no standby may reach; {advice}"))
    elif "node" in chosen:
        if "client" in parties:
            check_separate(location, read_config(parties["client"]).state_store)
        _use_for_node(datadir, location, open_seed(datadir), progress)
    if may_have_standbys:
        warn_of_shared_directory(parties["client"], read_config(parties["client"]).state_store, progress)
    return StoreInUse(state_mirror.where_of(location), is_shared and "node" in chosen, summary, role)


def _parties(datadir: DataDir) -> dict[str, DataDir]:
    places = (place for place in (datadir, datadir.beside("client")) if exists(place.config_file))
    return {role: place for place in places if (role := read_config(place).role) in ("node", "client")}


def _can_share(node: DataDir, client: DataDir, location: StoreLocation) -> bool:
    is_standby = uses_store(client) and read_role(client).role is not Role.WRITER
    has_own = read_config(node).state_store not in (None, location, read_config(client).state_store)
    return not (has_login(location) or location.store_id or is_standby or has_own)


def _use_for_node(datadir: DataDir, location: StoreLocation, seed: Seed, progress: Progress) -> None:
    keys, node, config = seed.keys(datadir.network), Node(datadir), read_config(datadir)
    marks = MarkFile(datadir.path, state_mirror.sealer_of(config.state_store or location, keys).owner_tag)
    is_running = node.is_running()
    check_server(datadir, location, keys, progress)
    with closing(state_mirror.open_store(location, keys)) as store:
        warn_of_shared_login(store, state_mirror.sealer_of(location, keys).store_id, progress)
        try:
            if is_running:
                _check_beside_running_node(store, location, keys, marks.read())
                _switch_running_node(node, location, keys)
            elif not _switch_stopped_node(datadir, store, location, keys, marks):
                NodeStore(datadir, lambda _: seed).renew(lambda _: True, ignore)
        except StoreFault as fault:
            raise store_error(fault.finding.line(store.where)) from None


def _check_beside_running_node(store: StateStore, location: StoreLocation, keys: Keys, mark: Mark) -> None:
    """A node ends if its store contradicts its log, and only the mark can be read while it runs."""
    seen, _ = look(store, state_mirror.sealer_of(location, keys), mark.head)
    if isinstance(seen, Seen) and seen.head.height:
        has_mark = (
            seen.through == mark.head.hash if seen.head.height > mark.head.height else seen.head == mark.head
        )
        if not (mark.known and has_mark):
            raise StateError(
                f"state store {store.where} already has records of this node, which cannot be compared while it "
                "runs; run `assent stop`, and this command again",
                code="datadir-in-use",
            )
    _try_write(location, keys)


def _switch_running_node(node: Node, location: StoreLocation, keys: Keys) -> None:
    earlier = read_config(node.datadir).state_store
    store_state_store(node.datadir, location)
    try:
        node.use_settings(store_digest(read_config(node.datadir)), keys.identity().sign)
    except ClusterError as error:
        if error.code not in ("restart-needed", "command-not-applicable"):
            raise
        store_state_store(node.datadir, earlier)
        raise StateError(
            f"stop the node and run this command again, since it did not take up the store: {error}",
            code="restart-needed",
        ) from None


def _switch_stopped_node(
    datadir: DataDir, store: StateStore, location: StoreLocation, keys: Keys, marks: MarkFile
) -> bool:
    """Name the store in config.yaml. Return False if it has no records yet."""
    with opened(datadir, "node") as party:
        log, mark = party.store, marks.read()
        seen, _ = look(store, state_mirror.sealer_of(location, keys), log.head)
        # Another store owes nothing to the mark, but a mark beyond the log shows that this disk is an old copy.
        mark = mark if mark.head.height > log.height else Mark()
        if finding := judge(seen, log.head, log.hash_at, mark, party.need_roster().cluster_id):
            raise StoreFault(finding.code, finding.text)
        _try_write(location, keys)
        marks.forget()
        store_state_store(datadir, location)
    return isinstance(seen, Seen) and seen.head.height > 0


def _try_write(location: StoreLocation, keys: Keys) -> None:
    """Write and delete an object, under another id so that an interruption leaves nothing among the node's."""
    name = os.urandom(16).hex()
    with closing(state_mirror.open_store(replace(location, store_id="assent-test"), keys)) as store:
        store.put_objects([KeyValue(name, 0, os.urandom(4096))])
        store.delete_object(KeyVersion(name, FIRST_VERSION))
