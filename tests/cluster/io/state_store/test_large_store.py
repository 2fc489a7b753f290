"""A store with more objects than one listing takes on trust."""

import os
from types import SimpleNamespace

import pytest
from worlds.mirrored import CLUSTER, SEALER, WRITER, Disk, records, write
from worlds.state_stores import KINDS, made_store

from cluster.io.state_store import ANY_VERSION, KeyVersion, protocol
from cluster.io.state_store.checking import check_store, take_inventory
from cluster.io.state_store.mark import Mark
from cluster.io.state_store.reading import read_chain
from cluster.io.state_store.renewing import renew
from cluster.io.state_store.sealing import HEAD_ROLE, batch_role

RECORDS = records(14, size=40_000)


@pytest.fixture(params=KINDS)
def store(request, tmp_path, monkeypatch):
    monkeypatch.setattr(protocol, "MAX_LISTED", 4)
    monkeypatch.setattr(protocol, "MAX_PAGE", 2)
    with made_store(request.param, tmp_path) as made:
        write(made, RECORDS)
        yield made


def test_it_is_restored(store):
    assert read_chain(store, SEALER, lambda batch: None).position.end == Disk(RECORDS).head


@pytest.mark.parametrize("lost", [HEAD_ROLE, batch_role(3)])
def test_its_damage_is_found_and_repaired(store, lost):
    store.delete_object(KeyVersion(SEALER.name(lost), ANY_VERSION))
    checked = check_store(store, SEALER, Disk(RECORDS), Mark(), CLUSTER)
    assert checked.finding and len(checked.inventory.own) == 14
    mark = renew(store, WRITER, checked.inventory, SimpleNamespace(read=lambda: RECORDS), 1, int)
    assert check_store(store, SEALER, Disk(RECORDS), mark, CLUSTER).finding is None


def test_invented_keys_still_end_the_listing(store, monkeypatch):
    def endless(*_):
        key = os.urandom(8).hex()
        return protocol.Page((KeyVersion(key, 1),), key, None)

    monkeypatch.setattr(store, "list_key_versions", endless)
    with pytest.raises(protocol.StoreUnavailable):
        take_inventory(store, SEALER)
