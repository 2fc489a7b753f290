"""A node refuses the requests that carry a tag which their client has stopped."""

from dataclasses import replace

import pytest
from worlds.tagged import OTHER_TAG, TAG, TOKEN, ask, refusals, send
from worlds.world import World

from cluster.devices.tag_stops import TagStop
from cluster.protocol.board.table import DAY_MS, RULES
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.tags import TAG_SIGNED, TAG_WITHDRAWN, TOKEN_REVOKED
from cluster.protocol.messages.kinds import Kind

REVOCATION, WITHDRAWAL = TagStop(TOKEN), TagStop(TAG, b"p" * 16)
each_stop = pytest.mark.parametrize(
    ("stop", "code"), [(REVOCATION, TOKEN_REVOKED), (WITHDRAWAL, TAG_WITHDRAWN)]
)


class TwoClients(World):
    clients = ("client", "laptop")


@pytest.fixture
def world():
    world = TwoClients()
    world.wallet = world.make_wallet()
    world.seats["laptop"].disk += world.seats["client"].disk
    world.restart("laptop")
    return world


def sign(world, *stops):
    trouble, step = world.client.sign_stops(stops, world.now, world.entropy())
    world.perform("client", step)
    world.run(ms=3_000)
    return trouble


@each_stop
def test_a_stop_binds_only_its_tag_and_its_client_also_after_a_snapshot(world, stop, code):
    sign(world, stop)
    for name in world.node_names:
        world.snapshot(name)
        world.restart(name)
    assert refusals(ask(world, world.wallet, "first", OTHER_TAG, TAG, token=TOKEN)) == {(code,)}
    assert ask(world, world.wallet, "second", OTHER_TAG).final is not None
    assert ask(world, world.wallet, "third", TAG, token=TOKEN, by="laptop").final is not None


@each_stop
def test_an_open_request_is_refused_at_once(world, stop, code):
    world.hook = lambda envelope: [] if envelope.kind is Kind.ORDER else [envelope]
    view = send(world, world.wallet, "first", TAG, token=TOKEN)
    world.run(ms=1_000)
    assert (view.open, refusals(view)) == (True, set())
    sign(world, stop)
    assert (view.open, refusals(view)) == (False, {(code,)})


def test_a_withdrawal_ends_after_a_week_and_a_revocation_never(world):
    sign(world, REVOCATION, WITHDRAWAL)
    world.advance(7 * DAY_MS - 60_000)
    assert refusals(ask(world, world.wallet, "first", TAG)) == {(TAG_WITHDRAWN,)}
    world.advance(400 * DAY_MS)
    assert ask(world, world.wallet, "first", TAG).final is not None
    assert refusals(ask(world, world.wallet, "second", token=TOKEN)) == {(TOKEN_REVOKED,)}


def test_a_signed_spend_is_shown_although_its_token_is_revoked(world):
    ask(world, world.wallet, "first", TAG, token=TOKEN)
    sign(world, REVOCATION)
    assert refusals(ask(world, world.wallet, "second", TAG, token=TOKEN)) == {(TAG_SIGNED,)}


def test_a_full_quota_of_revocations_is_reported_and_blocks_no_withdrawal(world, monkeypatch):
    monkeypatch.setitem(RULES, StatementKind.REVOCATION, replace(RULES[StatementKind.REVOCATION], quota=1))
    assert sign(world, REVOCATION, TagStop(OTHER_TAG), WITHDRAWAL)
    assert len(WITHDRAWAL.confirming_nodes(world.client.board)) == 3
