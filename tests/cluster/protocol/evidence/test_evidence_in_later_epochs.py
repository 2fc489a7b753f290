# tier: all
"""Evidence about signing works in every share epoch, and judges no message by another epoch."""

import json

import pytest
from msgspec.structs import replace
from worlds.members import DAY_MS
from worlds.misdeeds import Bad, lies, rubbish_nonces
from worlds.nodes import OPEN, started
from worlds.proofs import convicted, files_of, held

from cluster.protocol.evidence.file import read_evidence
from cluster.protocol.evidence.proof import FORKED, Evidence
from cluster.protocol.members.share_chain import is_share_link
from cluster.protocol.messages.codec import header_of, open_inner, seal_message
from cluster.protocol.messages.kinds import Kind, SignedMessage


def sent(world, *kinds):
    said = (SignedMessage(one.letter, one.signature) for seat in world.seats.values() for one in seat.said)
    return [one for one in said if header_of(one.letter).kind in kinds]


def linked(world, links):
    number = 1 + sum(not is_share_link(link) for link in links)
    return held(world, world.wallet.wallet_id).backup.with_links(tuple(links), number)


def resealed(world, signed, seat, **fields):
    message = open_inner(signed, *Kind)
    return seal_message(message.header, replace(message.body, **fields), world.seats[seat].identity)


@pytest.mark.parametrize(("deed", "code"), [(lies, "psig-invalid"), (rubbish_nonces, "nonces-invalid")])
@pytest.mark.parametrize("liar", ["node0", "office"])
def test_a_node_that_lies_in_a_later_epoch_is_convicted_also_after_the_next(deed, code, liar):
    world = started()
    world.change_nodes(world.node_edits("node0", world.new_node("office")), OPEN, "node0", "node1")
    world.hook = Bad(world, {liar: deed})
    world.signers(world.wallet, "node1")
    assert convicted(world, files_of(world, "coord")[code]) == liar
    world.change_nodes(world.node_edits("node0"), OPEN, "node0", "node1", "node2")
    file = files_of(world, "coord")[code]
    assert convicted(world, file) == liar and json.loads(file)["version"] == 3


def test_a_lie_of_the_first_epoch_still_convicts_after_a_change():
    world = started()
    world.hook = Bad(world, {"node1": lies})
    world.signers(world.wallet)
    before = files_of(world, "coord")["psig-invalid"]
    world.change_nodes(world.node_edits("node0"), OPEN, "node0", "node2")
    after = files_of(world, "coord")["psig-invalid"]
    assert read_evidence(after).wallet.links and json.loads(before)["version"] == 1
    assert convicted(world, before) == convicted(world, after) == "node1"


@pytest.fixture(scope="module")
def honest():
    """Payments by the first two nodes before and after a refresh, then by a 3-of-4, and then by a 2-of-4."""
    world = started()
    assert world.signers(world.wallet, "node2")
    world.change_nodes(world.node_edits("node0"), OPEN, "node0", "node1")
    assert world.signers(world.wallet, "node2")
    world.change_nodes(world.node_edits("node0", world.new_node("office"), t=3), OPEN, "node0", "node1")
    world.wait(DAY_MS)
    assert world.signers(world.wallet, "node0") == {"node1", "node2", "office"}
    world.change_nodes(world.node_edits("node0", t=2), OPEN, "node0", "node1", "node2")
    assert world.signers(world.wallet, "node0", "node1") == {"node2", "office"}
    world.links = list(world.roster_store("coord").history.all_links())
    return world


def about(world, request, *kinds):
    return [
        m
        for m in sent(world, *kinds)
        if header_of(m.letter).request_id == header_of(request.letter).request_id
    ]


def requests(world):
    return list({header_of(one.letter).request_id: one for one in sent(world, Kind.REQUEST)}.values())


def test_honest_messages_convict_nobody_whichever_links_the_accuser_leaves_out(honest):
    world = honest
    assert len(requests(world)) == 4
    for request in requests(world):
        order, final = about(world, request, Kind.ORDER)[0], about(world, request, Kind.FINAL)[0]
        nonces = [entry.nonces for entry in open_inner(order, Kind.ORDER).body.entries]
        psig = about(world, request, Kind.PARTIAL_SIGNATURES)[0]
        wrong = resealed(world, psig, world._by_key[header_of(psig.letter).sender], psigs=(b"\1" * 32,))
        assert convicted(
            world, Evidence("psig-invalid", linked(world, world.links), 0, 0, (request, *nonces, wrong))
        )
        for count in (0, 3, 4, 5, 6):
            backup = linked(world, world.links[:count])
            for kind, messages in (
                ("psig-invalid", (*nonces, psig)),
                ("order-false", (order,)),
                ("final-false", (final,)),
            ):
                assert not convicted(world, Evidence(kind, backup, 0, 0, (request, *messages))), (kind, count)


@pytest.mark.parametrize("fault", ["reversed", "repeated", "alone", "unsigned"])
def test_a_false_order_of_a_later_epoch_convicts_the_coordinator(honest, fault):
    world, request = honest, requests(honest)[-1]
    order = about(world, request, Kind.ORDER)[0]
    one, two = open_inner(order, Kind.ORDER).body.entries
    unsigned = replace(two, nonces=SignedMessage(two.nonces.letter, bytes(64)))
    entries = {"reversed": (two, one), "repeated": (one, one), "alone": (one,), "unsigned": (one, unsigned)}[
        fault
    ]
    false = resealed(world, order, "coord", entries=entries)
    assert (
        convicted(world, Evidence("order-false", linked(world, world.links), 0, 0, (request, false)))
        == "coord"
    )


def test_a_later_node_with_two_log_heads_is_convicted(honest):
    world = honest
    verdict = next(m for m in sent(world, Kind.VERDICT) if header_of(m.letter).sender == world.key("office"))
    other = resealed(world, verdict, "office", chain_head=b"x" * 32)
    assert convicted(world, Evidence(FORKED, linked(world, world.links), 0, 0, (verdict, other))) == "office"
