# tier: all
"""A loop out's coins can be claimed under a new key, wherever the theft has cut the log."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.paper_loops import lending, looper  # noqa: F401

from assent._client.channels.loop_secrets import reseal_loop_outs
from assent._client.members.roster_stores import known_roster_store
from assent._client.payment_state.loop_outs import open_loops
from assent._client.stored_log.arrivals import note_arrival
from assent._client.stored_log.downloading import replace_log
from assent._device.renewal.client_key import pass_on_history
from assent._device.renewal.log_cut import cut_log
from assent.events import ignore
from cluster.io.storage.store import Store
from cluster.process.party import opened
from cluster.protocol.keys.seed import Seed
from cluster.protocol.records.log import Head

# ruff: noqa: F811 -- fixtures


def succeed(looper, *unseen):
    new = SimpleNamespace(identity=looper.keys.identity, transport=Seed(bytes(32)).keys("regtest").transport)
    cut_log(looper.datadir, 0, looper.keys, known_roster_store(looper.datadir), ignore, *unseen)
    with opened(looper.datadir) as party:
        pass_on_history(party, looper.keys, new)
    looper.keys = new


@pytest.mark.parametrize("is_claimed", [False, True])
@pytest.mark.parametrize("is_older", [False, True])
def test_an_open_loop_out_is_claimed(looper, is_older, is_claimed):
    if is_older:
        looper.start()
    note_arrival(looper.datadir, Head(), Head())
    if not is_older:
        looper.start()
    looper.lock()
    if is_claimed:
        assert looper.step().status == "claiming"
        looper.node.pool.clear()
        looper.leave(20)  # too late for a first claim
    succeed(looper)
    assert (looper.step().status, looper.errors) == ("claiming", []) and looper.node.pool


def test_a_loop_out_that_only_the_store_has_is_claimed(looper):
    with opened(looper.datadir) as party, Store.create(older := looper.datadir.path / "older") as log:
        height = log.append(list(party.store.read())).height
    looper.start()
    looper.lock()
    with opened(looper.datadir) as party:
        unseen = list(party.store.read(height))
    replace_log(looper.datadir, older)
    succeed(looper, unseen)
    assert (looper.step().status, looper.errors) == ("claiming", []) and looper.node.pool


def test_a_theft_that_is_older_than_the_present_key_leaves_the_secrets_readable(looper):
    looper.start()
    note_arrival(looper.datadir, Head(), Head())
    present = SimpleNamespace(
        identity=looper.keys.identity, transport=Seed(b"p" * 32).keys("regtest").transport
    )
    with opened(looper.datadir) as party:
        reseal_loop_outs(party, looper.keys, present)
    looper.keys = present
    looper.lock()
    succeed(looper)
    assert (looper.step().status, looper.errors) == ("claiming", []) and looper.node.pool


@pytest.mark.parametrize("is_older", [False, True])
def test_a_changed_loop_out_is_not_taken(looper, is_older):
    if is_older:
        looper.start()
    note_arrival(looper.datadir, Head(), Head())
    if not is_older:
        looper.start()
    with looper.opened() as (_, wallet):
        [loop] = open_loops(wallet.book)
        wallet.ledger.append([replace(loop, address_index=999)])
    succeed(looper)
    with looper.opened() as (_, wallet):
        assert [it.address_index for it in open_loops(wallet.book)] == [loop.address_index] * is_older
