"""Nodes keep the proofs of swaps and sign no invoice twice, through crashes, snapshots and lies."""

import pytest
from msgspec.structs import replace
from worlds.absences import never_confirm
from worlds.audits import audited, datadirs
from worlds.node_logs import requests_of
from worlds.policed import FRIENDS, PolicedWorld
from worlds.swaps import PROVIDER, SHOP, invoice, locking, preimage, swap_for
from worlds.twins import unlike
from worlds.world import Crash, ScriptedJudge

from cluster.io.storage.store import Store
from cluster.protocol.messages.codec import encode, header_of
from cluster.protocol.messages.kinds import Kind, Propose
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.signer.swaps import SwapRecord
from cluster.protocol.records.table import note
from cluster.signer.node.owner_commands import Answer, ClockConfirmed
from taproot import OutPoint, WalletPath
from taproot.build import build_refund
from taproot.framing import read_frame, write_frame
from taproot.lightning.swaps import write_swap

POLICY = FRIENDS.replace("[friends, own]", f"[node:{SHOP.public_key.format().hex()}, own]").replace(
    "limits:\n", "limits:\n  swaps: {fee: 2_000sat, fee_share: 1%, timeout: 7d, open: 99}\n"
)
BUDGET = POLICY.replace("velocity: unlimited", "velocity: [{window: 24h, sum: 203_600sat}]")
TWICE = {"policy-invoice-twice"}


class Swapping(PolicedWorld):
    def __init__(self, policy=POLICY, **more):
        super().__init__(policy, **more)
        self.wallet = self.make_wallet()
        self.run(ms=100)

    def swap(self, label="order", timeout=244, **more):
        return swap_for(invoice(self.start_ms // 1000, label=label, expiry=86_400, **more), timeout)

    def lock(self, swap, **more):
        view = self.request(self.wallet, locking(self.wallet.public, swap, **more))
        self.run(ms=1_500)
        return view

    def kept(self, name):
        return list(self.node(name).judge.swaps.terms_of(self.wallet.wallet_id))

    def again(self, name):
        self.restart(name)
        self.answer(name, ClockConfirmed())

    def said(self, name, view):
        headers = (header_of(one.letter) for one in self.seats[name].said)
        return {one.kind for one in headers if one.request_id == view.subject.request_id}

    def codes(self, view, *names):
        tickets = (self.node(name).ticket(view.subject.request_id) for name in names or self.node_names)
        return {code for one in tickets for code in one.judgement.codes}


def test_every_node_knows_an_invoice_for_ever_and_a_start_reads_only_open_swaps():
    world = Swapping(POLICY.replace("open: 99", "open: 1"))
    a, b, c = world.swap("a"), world.swap("b"), world.swap("c", 400)
    assert world.lock(a, coin="a").final
    spared = world.lock(b, coin="b", receipts=[preimage("a")])
    assert sum(Kind.VERDICT in world.said(name, spared) for name in world.node_names) == 2
    for name in world.node_names:
        world.snapshot(name)
        assert not unlike(world)
        world.again(name)
        assert world.kept(name) == [write_swap(b), write_swap(a)]
        assert [one.kind for one, _ in world.seats[name].chain.standing() if "swap" in one.kind] == [
            "swap-locked"
        ]
    world.run(ms=6_000)
    assert world.codes(world.lock(c, coin="c", receipts=[preimage("a")])) == {"policy-swap-open"}
    assert world.lock(b, coin="b", fee_sats=900).final, "a fee bump"
    assert world.codes(world.lock(b, coin="other")) == TWICE
    assert world.lock(c, coin="c", height=244).final
    world.wallet = world.make_wallet(1, "second")
    world.run(ms=100)
    assert world.codes(world.lock(a, coin="of another wallet")) == TWICE


def test_of_two_lockups_that_are_asked_for_at_once_one_is_signed():
    world = Swapping()
    views = [
        world.request(world.wallet, locking(world.wallet.public, world.swap(), coin=one)) for one in "ab"
    ]
    world.run(ms=20_000)
    assert sum(view.final is not None for view in views) == 1


@pytest.mark.parametrize("then", ["ask", "{ask: {people: {treasurer: 1}}}"])
def test_a_yes_to_an_invoice_is_not_a_yes_to_its_lockup_without_the_proof(then):
    asking = POLICY.split("    when:")[0] + f"    when: {{pays_only: anyone}}\n    then: {then}\n"
    world = Swapping(asking, people={"ann": ("treasurer",)})
    views = [world.lock(world.swap(), coin=one) for one in "ab"]
    world.hook = lambda one: [] if header_of(one.letter).kind is Kind.ORDER else [one]
    for view in views:
        if then == "ask":
            for name in world.node_names:
                world.answer(name, Answer(view.subject.request_id, True))
        else:
            world.says("ann", view.subject.request_id, True)
        world.run(ms=200)
    world.hook = lambda one: [one]
    for name in world.node_names:
        world.again(name)
    world.run(ms=20_000)
    [second] = [view for view in views if view.final is None]
    frame = read_frame(second.subject.psbt)
    bare = world.request(world.wallet, write_frame([frame.global_map, *frame.inputs, {}, frame.outputs[1]]))
    assert bare.subject.spend_id == second.subject.spend_id
    assert not world.run(lambda: bare.final, ms=5_000)
    assert world.codes(bare) <= {"policy-ask", "policy-ask-people"}


@pytest.mark.parametrize("moment", ["before", "committed", "sent"])
def test_a_node_killed_at_every_step_loses_no_proof_and_signs_no_hash_twice(moment):
    reached = set()
    for at in range(5):
        world = Swapping()
        world.stop("node2")
        world.crash = Crash("node0", world.seats["node0"].steps + at, moment)
        first = world.lock(world.swap())
        assert world.run(lambda world=world: world.seats["node0"].machine is None)
        said = world.said("node0", first)
        reached |= said
        world.stop("node1")
        world.again("node0")
        assert Kind.NONCES not in said or world.kept("node0") == [write_swap(world.swap())]
        world.again("node2")
        second = world.lock(world.swap(), coin="other")
        world.run(ms=15_000)
        assert sum(Kind.PARTIAL_SIGNATURES in world.said("node0", one) for one in (first, second)) <= 1
        assert Kind.PARTIAL_SIGNATURES not in said or world.codes(second, "node0") == TWICE
    assert Kind.PARTIAL_SIGNATURES in reached


def test_a_coordinator_that_swaps_proofs_between_requests_gets_nothing():
    world = Swapping()
    ours, thiefs = (world.swap("a").invoice.text.encode(), world.swap("b", by=PROVIDER))
    refused = world.lock(thiefs)
    assert world.codes(refused) == {"policy-destination"}
    forged = replace(
        refused.request, letter=refused.request.letter.replace(thiefs.invoice.text.encode(), ours)
    )
    assert forged != refused.request
    turn = world.coordinator._turn(world.now, world.entropy())
    for node in world.roster.nodes:
        world.send(
            "coord",
            turn.send(
                Kind.PROPOSE,
                node.identity,
                Propose(forged),
                wallet_id=world.wallet.wallet_id,
                request_id=refused.subject.request_id,
            ),
        )
    # With a client's key too, the proof does not fit the output.
    signed = world.request(world.wallet, refused.subject.psbt.replace(thiefs.invoice.text.encode(), ours))
    world.run(ms=1_500)
    assert "policy-swap-claim" in world.codes(signed)
    for name in world.node_names:
        assert any(one.kind == "complaint" for one in world.seats[name].disk)
        assert Kind.NONCES not in world.said(name, refused) | world.said(name, signed)
        assert world.kept(name) == []


def test_one_evil_node_has_an_invoice_paid_twice_only_within_the_budget():
    world = Swapping(BUDGET)
    world.watch.judges["node0"].inner.judge = ScriptedJudge("evil").judge
    asked = []
    for away, labels in (("node1", "a"), ("node2", "aabcd"), ("node1", "ef")):
        world.hook = lambda one, away=away: [] if away in (one.sender, one.addressee) else [one]
        world.run(ms=30_000)
        for label in labels:
            asked.append((label, world.lock(world.swap(label), coin=str(len(asked)))))
    signed = [(label, view.subject.leaving_sats) for label, view in asked if view.final]
    assert [label for label, _ in signed].count("a") == 2, "once for each honest node"
    assert sum(sats for _, sats in signed) == 203_600


def test_a_refund_beyond_the_budget_asks_the_owners_and_the_audit_agrees(tmp_path, capsys):
    world = Swapping(BUDGET)
    world.stop("node2")
    lockup, _ = (world.lock(world.swap(one), coin=one).final for one in "ab")
    coins = {OutPoint(lockup.txid, 0): 50_400}
    back = world.request(
        world.wallet, build_refund(world.wallet.public, world.swap("a"), coins, WalletPath(1, 1), 2_000)
    )
    assert not world.run(lambda: back.final, ms=2_000)
    for name in ("node0", "node1"):
        world.answer(name, Answer(back.subject.request_id, True))
    assert world.run(lambda: back.final)
    for name in (*world.node_names, "coord"):
        store = Store.create(tmp_path / f"{name}.sqlite3")
        store.append([note(RosterRecord(0, encode(world.roster))), *world.seats[name].disk])
        store.close()
    _, rules, said = audited(datadirs(tmp_path), capsys)
    assert rules["N4"] == "holds", said  # the other rules need transcripts and unaltered record logs
    refund = requests_of(world, tmp_path)[-1]
    assert (refund.kind, refund.sats, refund.approved_by[0].name) == ("swap-refund", 0, "node0")


def test_a_refund_ends_its_delay_at_nodes_that_have_not_caught_up():
    world = Swapping()
    coins = {OutPoint(world.lock(world.swap()).final.txid, 0): 50_400}
    waiting = POLICY.replace("then: approve", "then: approve\n    quorum: {roles: [role2], or_after: 1h}")
    for name in world.node_names:
        world.propose_policy(name, waiting)
    world.stop("node2")
    never_confirm(world)
    refund = build_refund(world.wallet.public, world.swap(), coins, WalletPath(1, 1), 2_000)
    back = world.request(world.wallet, refund, life_ms=86_400_000)
    assert not world.run(lambda: back.final, ms=11_000)
    world.advance(7_200_000)
    assert world.run(lambda: back.final, ms=11_000)
    assert not world.node("node0").catch_up.may_ripen()


def test_nodes_give_their_swaps_page_by_page():
    world = Swapping()
    many = [bytes([number]) for number in range(70)]
    world.seats["node0"].disk += [note(SwapRecord(0, one * 32, one), world.wallet.wallet_id) for one in many]
    world.again("node0")
    world.stop("node1")
    world.hook = lambda one: [one, one]
    search, step = world.client.look_for_swaps(world.wallet, world.now, world.entropy())
    world.perform("client", step)
    world.run(ms=3_000)
    assert list(search.told.values()) == [many[::-1], [], []]
    assert list(search.waiting) == [world.seats["node1"].identity.public]
