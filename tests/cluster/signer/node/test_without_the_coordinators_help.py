"""Protections that hold although a coordinator leaves out the message on which they could depend."""

from dataclasses import replace

import pytest
from worlds.evil import EvilCoordinator
from worlds.members import MemberWorld
from worlds.refusing import PEOPLE, READY, Office

from cluster.admin.signing.answered import Answered
from cluster.admin.signing.overruled import alarms_of, own_view
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import Busy, Kind
from cluster.signer.judge.chain_report import ChainReport, Spent, WalletOnChain
from cluster.signer.node.owner_commands import Answer, Freeze


def mine(office, view, name, is_proven=True):
    """Have a node's own backend report a request's transaction, and return that node's notices and alarms."""
    world, spend, node = office.world, view.subject.spend, office.world.node(name)
    coins = tuple((coin.outpoint, coin.amount_sats, coin.script_pubkey) for coin in spend.inputs)
    spent = Spent(b"t" * 32, spend.unsigned_tx, coins, view.subject.leaving_sats, spend.fee_sats, ())
    if not is_proven:
        spent = replace(spent, coins=(), has_unproven_coins=True)
    wallets = {office.wallet.wallet_id: WalletOnChain(spends=(spent,))}
    report = ChainReport("a node", 1_000, b"h" * 32, world.now.wall_ms, wallets)
    world.perform(name, node.receive_chain(report, world.now, world.entropy()))
    own = own_view(Answered(node.me).add(world.seats[name].disk), node.keygen.wallets, world.now.wall_ms)
    notices = [notice.code for notice in world.seats[name].told if notice.code.startswith("spent-")]
    return notices, len(alarms_of(own))


@pytest.mark.parametrize("is_archived", [False, True])
@pytest.mark.parametrize("by", ["owner", "policy"])
@pytest.mark.parametrize("is_proven", [False, True])
def test_a_refused_payment_that_is_mined_alarms_without_any_report_of_its_signature(
    by, is_archived, is_proven
):
    office = Office()
    view = office.pay(fee_sats=1 if by == "policy" else 500)
    if by == "owner":
        office.world.answer("node0", Answer(view.subject.request_id, False))
    if is_archived:
        office.later(8 * 86_400_000)
        office.restart(archives=True)
    for _ in range(2):
        assert mine(office, view, "node0", is_proven) == (["spent-refused"], 1)
        office.restart(archives=True)


def test_a_payment_that_a_node_has_not_refused_or_no_longer_refuses_does_not():
    office = Office()
    view = office.pay()
    for yes in (False, True):
        office.world.answer("node0", Answer(view.subject.request_id, yes))
    assert mine(office, view, "node0") == mine(office, view, "node1") == ([], 0)


def test_a_suspended_coordinator_that_stops_greeting_is_no_longer_told_or_asked():
    world = MemberWorld(READY, people=PEOPLE, coordinators=("coord", "second"))
    wallet = world.make_wallet()
    evil = EvilCoordinator(world)
    world.suspend("coord", "node0")
    evil.tell("node0", Kind.BUSY, Busy(1))
    world.answer("node0", Freeze(wallet.wallet_id, everywhere_ms=3_600_000))
    world.settle()
    headers = (header_of(sent.letter) for sent in world.seats["node0"].said)
    told = {header.addressee for header in headers if header.kind is Kind.RUNNING_FREEZES}
    assert told == set(world.node("node0").routers) == {world.key("second")}
