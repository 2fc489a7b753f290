# tier: ci
"""The state machine that follows key generation after a pairing."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.pairings import computer, fresh_invitation, meet, raises_code, seat, table

from cluster.errors import Misbehaviour, Refused, StateError, Waiting
from cluster.features.pairing.protocol.keygen import (
    PATIENCE_MS,
    Approve,
    Awaited,
    ConfirmBackup,
    Finish,
    Keygen,
    NodeView,
    Wait,
)
from cluster.protocol.messages.states import Stage


@pytest.fixture
def keygen() -> Keygen:
    invitation = fresh_invitation()
    seats = seat(invitation, "home"), computer(invitation, "office"), computer(invitation, "spare")
    meet(table(invitation, seats[0]), *seats)
    return Keygen(seats[0].read)


def view(stages, *proposed, **more) -> NodeView:
    return NodeView(frozenset(proposed), stages, **more)


@pytest.mark.parametrize("abandoned", [Stage.PROPOSED, Stage.AGREED, Stage.FAILED])
def test_it_follows_a_second_attempt_whatever_became_of_the_first(keygen, abandoned):
    first, second, *_ = keygen.attempts
    assert keygen.step(view({first: Stage.PROPOSED}, first), 0) == Approve(first)
    assert keygen.step(view({first: abandoned}), 0) == Wait(Awaited.KEY, True)
    assert keygen.step(view({first: abandoned, second: Stage.PROPOSED}, second), 0) == Approve(second)
    assert keygen.step(view({first: abandoned, second: Stage.MADE}), 0) == ConfirmBackup()
    assert keygen.step(view({first: abandoned, second: Stage.COPIED}), 0) == Wait(Awaited.BACKUPS, True)
    assert keygen.step(view({first: abandoned, second: Stage.COMPLETE}), 0) == Finish()


def test_it_ignores_other_wallets_and_times_out(keygen):
    others = view({bytes(32): Stage.COMPLETE, b"x" * 32: Stage.PROPOSED}, b"x" * 32)
    assert keygen.step(others, 5) == Wait(Awaited.PROPOSAL, True)
    assert keygen.step(others, 5 + PATIENCE_MS) == Wait(Awaited.PROPOSAL, False)
    with raises_code(Waiting, "keygen-timeout"):
        keygen.step(others, 6 + PATIENCE_MS)


def test_it_stops_when_an_owner_rejects_or_no_attempt_is_left(keygen):
    first = next(iter(keygen.attempts))
    for rejected in (
        view({first: Stage.DECLINED}),
        view({first: Stage.FAILED}, failure_codes={first: "keygen-declined"}),
    ):
        with raises_code(Refused, "keygen-declined"):
            keygen.step(rejected, 0)
    with raises_code(StateError, "keygen-attempts-exhausted"):
        keygen.step(view(dict.fromkeys(keygen.attempts, Stage.FAILED)), 0)


def test_a_backup_of_another_wallet_with_the_same_name_and_id_is_refused(keygen):
    for charter in keygen.attempts.values():
        keygen.check_backup(SimpleNamespace(charter=charter))
        with raises_code(Misbehaviour, "wallet-not-approved"):
            keygen.check_backup(SimpleNamespace(charter=replace(charter, t=1)))
