"""The partial signatures that a client returns when an external co-signer signs last."""

from __future__ import annotations

import pytest
from worlds.cosigned import CosignedWorld
from worlds.evil import EvilCoordinator
from worlds.outside import Outsiderly
from worlds.spends import payment
from worlds.wire import Envelope
from worlds.world import World

from cluster.devices import client_views
from cluster.devices.asked import ClientRequest, same_request
from cluster.devices.client_views import SigningView
from cluster.protocol.messages.kinds import Kind, PartlySigned, SignerPart
from cluster.protocol.records.journal import CosigningRecord
from cluster.protocol.records.table import read

FIRST = (SignerPart(0, (bytes(66),), (b"\x01" * 32,)),)
SECOND = (SignerPart(0, (bytes(66),), (b"\x02" * 32,)),)


def given_back(
    monkeypatch: pytest.MonkeyPatch, earlier: tuple[SignerPart, ...]
) -> tuple[tuple[SignerPart, ...], list[tuple[SignerPart, ...]]]:
    """Return the partial signatures that are output and those that are stored, given stored and newly received ones."""
    world = World()
    asked = world.request(wallet := world.make_wallet(), payment(wallet))
    view = SigningView(ClientRequest(asked.subject, asked.request, 2**40, parts=earlier))
    request_id = asked.subject.request_id
    world.client.signing[request_id] = view
    monkeypatch.setattr(client_views, "check_parts", lambda *_: None)
    said = EvilCoordinator(world).message_signer.send(
        Kind.PARTLY_SIGNED,
        world.seats["client"].identity.public,
        PartlySigned(SECOND),
        wallet_id=wallet.wallet_id,
        request_id=request_id,
        expires_at_ms=world.now.wall_ms + 1_000,
    )
    for _ in range(2):
        world.deliver(Envelope("coord", "client", said.letter, said.signature))
    entries = [read(record) for record in world.seats["client"].disk]
    return view.parts, [entry.parts for entry in entries if isinstance(entry, CosigningRecord)]


def test_the_partly_signed_request_that_went_out_is_given_again(monkeypatch: pytest.MonkeyPatch) -> None:
    """Parts from another session would make a second PSBT for the same nonces of the last signer."""
    assert given_back(monkeypatch, FIRST) == (FIRST, [])


def test_the_first_partly_signed_request_is_kept(monkeypatch: pytest.MonkeyPatch) -> None:
    assert given_back(monkeypatch, ()) == (SECOND, [SECOND])


@pytest.mark.parametrize("out", [True, False])
def test_a_request_is_known_again_by_the_nonces_of_whoever_signs_last(out: bool) -> None:
    """This holds with a different note too, and permanently after an export: a second PSBT would leak that
    signer's key.
    """
    world = CosignedWorld("musig2")
    psbt = world.committed()
    view = world.gets_file(psbt, "rent")
    parts = view.parts if out else ()
    expired = ClientRequest(view.subject, view.request, expires_at_ms=1, parts=parts)
    alive = ClientRequest(view.subject, view.request, expires_at_ms=2**50)
    same = world.asks(psbt, "rent for october").subject
    anew = world.asks(world.committed(core=Outsiderly("core", life=1)), "rent").subject
    assert same_request([expired], same, 2) is (expired if out else None)
    assert same_request([expired, alive], same, 2) is (expired if out else alive)
    assert same_request([expired, alive], anew, 2) is None
