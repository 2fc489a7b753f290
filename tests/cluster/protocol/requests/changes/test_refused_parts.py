# tier: quick
"""Partial signatures that do not fit a request with a co-signer are refused, and so is an oversized request."""

import pytest
from msgspec.structs import replace
from worlds.air_gapped import forged
from worlds.cosigned import CosignedWorld
from worlds.evil import EvilCoordinator
from worlds.spends import payment

from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import Cosigned, Decision
from cluster.protocol.requests import subject as subjects
from cluster.protocol.requests.bad_request import BadRequest
from taproot import MAX_PSBT_BYTES


@pytest.fixture(scope="module")
def partly():
    """A request that both nodes have signed, and the part with which the co-signer would complete it."""
    scene = CosignedWorld("musig2")
    view = scene.gets_file(scene.committed())
    return view, scene.core.sign(view.subject, view.parts)


def changed(parts, index, **changes):
    return tuple(replace(part, **changes) if at == index else part for at, part in enumerate(parts))


RELAYED = {
    "a node twice": lambda parts: (parts[0], *parts),
    "no quorum": lambda parts: parts[1:],
    "a node without signatures": lambda parts: changed(parts, 0, psigs=()),
    "other nonces of the co-signer": lambda parts: changed(parts, 2, pubnonces=parts[0].pubnonces),
    "a node without nonces": lambda parts: changed(parts, 0, pubnonces=()),
    "too many signatures of the co-signer": lambda parts: changed(parts, 2, psigs=parts[0].psigs * 2),
}


@pytest.mark.parametrize("fault", RELAYED)
def test_a_client_shows_a_cosigner_no_faulty_parts(partly, fault):
    view, _ = partly
    good = view.parts
    with pytest.raises(BadMessage) as refused:
        view.receive_parts(RELAYED[fault](good))
    assert (refused.value.code, refused.value.__context__.code) == ("parts-invalid", "cosign-parts")
    assert view.parts == good


ADDED = {
    "nothing added": lambda parts, new: (parts, ()),
    "only a node's part added": lambda parts, new: (parts, parts[:1]),
    "signed already": lambda parts, new: (changed(parts, 2, psigs=new.psigs), (new,)),
    "too many signatures": lambda parts, new: (parts, (replace(new, psigs=new.psigs * 2),)),
    "no quorum": lambda parts, new: (parts[1:], (new,)),
    "no nonces": lambda parts, new: (parts[:2], (new,)),
}


@pytest.mark.parametrize("fault", ADDED)
def test_a_cosigners_part_must_complete_the_session(partly, fault):
    view, new = partly
    assert subjects.ended(view.subject, view.parts, Cosigned((new,))).signers == (0, 1, 2)
    parts, added = ADDED[fault](view.parts, new)
    with pytest.raises(BadRequest) as refused:
        subjects.ended(view.subject, parts, Cosigned(added))
    assert refused.value.code == "cosign-parts"


def test_a_client_sends_no_psbt_above_the_size_limit():
    scene = CosignedWorld("musig2")
    with pytest.raises(BadRequest) as refused:
        scene.asks(scene.committed().ljust(MAX_PSBT_BYTES + 1, b"\0"))
    assert refused.value.code == "psbt-too-large"
    assert not scene.world.client.signing


@pytest.mark.parametrize("note", ["x" * (subjects.MAX_NOTE_CHARS + 1), "\ud800"], ids=["long", "surrogate"])
def test_a_client_sends_no_note_that_a_node_cannot_read(note):
    scene = CosignedWorld("musig2")
    with pytest.raises(BadRequest) as refused:
        scene.asks(scene.committed(), note)
    assert refused.value.code == "note"
    assert not scene.world.client.signing


def test_a_node_refuses_more_inputs_than_its_messages_to_a_cosigner_can_hold(monkeypatch):
    monkeypatch.setattr(subjects, "_INPUTS_WITH_OUTSIDERS", 1)
    scene = CosignedWorld("musig2")
    world, evil = scene.world, EvilCoordinator(scene.world)
    request = forged(world, scene.asks(scene.committed()).request, psbt=payment(scene.wallet, coins=2))
    disk = list(world.seats["node0"].disk)
    [verdict] = evil.propose("node0", request)
    assert (verdict.body.decision, verdict.body.codes) == (Decision.REFUSE, ("psbt-inputs",))
    assert world.seats["node0"].disk == disk
