"""The records in which a node of release 15 kept a rejection go on binding that node, and no other."""

import pytest
from worlds.company import DAY_MS
from worlds.refusing import OTHER
from worlds.rejecting import Firm
from worlds.values import replace

from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.codec import MessageSigner, seal_message, stored_message
from cluster.protocol.messages.kinds import ApproverReply, Kind
from cluster.protocol.messages.spending.people import PassedReply
from cluster.protocol.records.journal import ApproverReplyRecord
from cluster.protocol.records.signer.precedents import KeptReplyRecord
from cluster.signer.node.requests.refused_payees import Said


def store_as_15(firm, view, *, is_relayed=False, is_readable=True):
    """Store ann's rejection at node0."""
    world, subject, node = firm.world, view.subject, firm.world.node("node0")
    now_ms, wallet_id, request = world.now.wall_ms, firm.wallet.wallet_id, view.request
    reply = MessageSigner(world.seats["ann"].identity, world.roster.cluster_id, bytes(16)).send(
        Kind.PERSON_SAYS,
        world.key("coord"),
        ApproverReply(subject.spend_id, False, now_ms),
        wallet_id=wallet_id,
        request_id=subject.request_id,
        expires_at_ms=now_ms + DAY_MS,
    )
    if not is_readable:
        message = stored_message(request)
        damaged = replace(message.body, psbt=message.body.psbt[:-9])
        request = seal_message(message.header, damaged, world.seats["client"].identity)

    def store(turn):
        if is_relayed:
            turn.store(ApproverReplyRecord(now_ms, reply, now_ms), wallet_id)
        turn.store(KeptReplyRecord(now_ms, PassedReply(request, reply)), wallet_id)
        if is_readable:
            said = Said(world.key("ann"), False, now_ms, now_ms)
            node.signing.tickets.precedents.note_reply(subject, said, turn)

    world.perform("node0", node.visited(store, world.now, world.entropy()))
    firm.restart(archives=True)


def awaited(firm, *paid, coins="b"):
    """Return the nodes that wait for ann."""
    view = firm.pay(*paid, coins=coins)
    verdicts = {firm.world.roster.name_of(key): node.verdict for key, node in view.nodes.items()}
    return {name for name, verdict in verdicts.items() if "ann" in verdict.report.people}


@pytest.mark.parametrize("is_readable", [True, False])
def test_it_binds_the_payees_at_that_node_for_the_rest_of_its_week(is_readable):
    firm = Firm()
    store_as_15(firm, firm.pay(), is_readable=is_readable)
    assert awaited(firm) == {"node0"}
    assert awaited(firm, (OTHER, 5_000), coins="c") == (set() if is_readable else {"node0"})
    assert not firm.world.coordinator.board.of_kind(StatementKind.REJECTION)
    firm.later(7 * DAY_MS)
    assert awaited(firm, coins="d") == set()


@pytest.mark.parametrize("is_relayed", [True, False])
def test_her_approval_takes_it_back(is_relayed):
    firm = Firm()
    first = firm.pay()
    store_as_15(firm, first, is_relayed=is_relayed)
    firm.approve(first, "ann")
    firm.restart(archives=True)
    assert awaited(firm) == set()
