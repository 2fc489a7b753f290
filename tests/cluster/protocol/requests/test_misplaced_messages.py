"""A valid reply, order or partial signature is refused where it does not belong."""

from types import SimpleNamespace

import pytest
from worlds.channel_keys import make_channel_wallet
from worlds.forging import Forger
from worlds.members import MemberWorld
from worlds.outside import Outsiderly
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import payment
from worlds.swaps import invoice
from worlds.world import World

from cluster.errors import PeerError
from cluster.protocol.board.rejections import is_by_approver
from cluster.protocol.members.effective import effective_roster
from cluster.protocol.members.exchange import Offer, accept
from cluster.protocol.messages.kinds import NO_ID, Request, SignerPart
from cluster.protocol.records.journal import FinalRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.payment_orders import MAGIC, PaymentOrder, read_order, write_order
from cluster.protocol.requests.service.draft_checks import read_draft
from cluster.protocol.requests.subject import Signed, check_parts, describe, joined
from cluster.protocol.wallets.charter import LeafPlan


def code_of(error, call, *arguments):
    with pytest.raises(error) as refused:
        call(*arguments)
    return refused.value.code


def test_a_new_approvers_rejection_counts_only_in_the_wallets_whose_threshold_admitted_them():
    world = MemberWorld("")
    warm = world.charter()
    world.t = 3
    cold = world.charter(1, "cold")
    roster_store, two_nodes = world.roster_store_on_disk("node2"), Forger(world, ["node0", "node1"])
    proposal = two_nodes.proposal("node0", world.edits(world.newcomer("cara", "person")))
    accept(
        roster_store, Offer((two_nodes.link(proposal, roster_store.history.current),)), 0, roster_store.apply
    )
    roster = effective_roster(roster_store.history, [warm, cold], roster_store.me)
    statements = (SimpleNamespace(author=world.key("cara"), wallet_id=it.wallet_id) for it in (warm, cold))
    assert [is_by_approver(roster, statement) for statement in statements] == [True, False]


def test_an_order_to_pay_an_invoice_is_no_draft_and_has_no_transaction():
    world = PolicedWorld(FRIENDS, 3, 4)
    wallet = make_channel_wallet(world)
    order = write_order(PaymentOrder(invoice(world.now.wall_ms // 1000), 0, 0, 0))
    subject = describe(wallet, Request(order, "", NO_ID, None, ""), NO_ID)
    assert code_of(BadRequest, subject.finalise, Signed((), (0, 1, 2))) == "payment-order"
    assert code_of(PeerError, read_draft, wallet, order, NO_ID) == "invalid-draft"


def test_an_order_has_only_one_encoding_and_none_is_no_order():
    order = PaymentOrder("invoice", 0, 0, 5)
    assert read_order(write_order(order)) == order
    longer = write_order(order).removesuffix(b"\x05") + b"\xcc\x05"  # the last height in two bytes
    for content in (longer, MAGIC + b"\xc0"):
        assert code_of(BadRequest, read_order, content) == "payment-order"


def test_parts_for_an_external_signer_need_a_quorum_that_includes_one():
    world, heir = World(2, 2), Outsiderly("heir")
    world.outsiders = (heir.entry(cosigns=False),)
    world.leaves = (LeafPlan("some", "multi", (0, 1, 2), 2),)
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet), leaf="some")
    assert world.run(lambda: view.final is not None)
    subject = view.subject
    [final] = (entry for entry in map(read, world.seats["coord"].disk) if isinstance(entry, FinalRecord))
    [signatures] = final.signatures
    nodes = [SignerPart(i, (), (signature,)) for i, signature in enumerate(signatures[:2])]
    unsigned = SignerPart(2, (), ())
    check_parts(subject, [nodes[0], unsigned])
    for parts in (nodes, [unsigned]):
        assert code_of(BadRequest, check_parts, subject, parts) == "cosign-parts"
    assert code_of(BadRequest, joined, subject, [], [heir.sign(subject, nodes[:1])]) == "cosign-parts"
