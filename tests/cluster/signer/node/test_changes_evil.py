"""Policy changes with a malicious coordinator, malicious nodes, and crashes at every step."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable

import pytest
from msgspec.structs import replace
from worlds.absences import come_back
from worlds.changing import HEAD, HOUR_MS, OWNER_ALONE, WITH_NODES, ChangingWorld, looser, tighter
from worlds.spends import payment
from worlds.wire import Envelope, rough

from cluster.protocol.board.table import RULES
from cluster.protocol.machine.step import Step
from cluster.protocol.messages.changes.board import SignedStatement, StatementKind
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import (
    Decision,
    Kind,
    PolicyChange,
    PolicyEnded,
)
from cluster.protocol.records.changes import ChangeEnded
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.table import read
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import Answer, NothingToAnswer
from cluster.signer.node.policies.peer_changes import MAX_PEER_CHANGES
from policy.budget.book import Book

DAY_MS = 24 * HOUR_MS
SCRIPT = b"\x00\x14" + b"\x07" * 20
RETRIED_MS = 60_000


def announced(world: ChangingWorld, name: str = "node1") -> PolicyChange:
    return world.heard(name).change


def heard(world: ChangingWorld) -> set[bytes]:
    return {it.change.nonce for it in world.node("node1").policies.heard.heard.values()}


def forged(world: ChangingWorld, author: str, change: PolicyChange) -> None:
    world.carry("node1", world.proposal(author, change))


# A coordinator that lies.


@pytest.mark.parametrize("author", ["coord", "client", "ann", "node1"])
def test_only_another_node_announces_a_change(author: str) -> None:
    world = ChangingWorld()
    pending = world.loosen()
    forged(world, author, replace(announced(world), nonce=bytes(32)))
    assert heard(world) == {pending.terms.nonce}


def test_nobody_but_its_node_ends_a_change() -> None:
    world = ChangingWorld(WITH_NODES)
    change_id = world.loosen(policy=WITH_NODES).terms.id
    for author, subject in (("coord", change_id), ("node2", change_id), ("node0", b"\x05" * 32)):
        end = PolicyEnded(change_id, "replaced", bytes(32))
        world.carry("node1", world.statement(author, StatementKind.POLICY_END, subject, end))
    assert (world.heard("node1").state, world.pending().terms.id) == ("pending", change_id)


def test_the_coordinator_cannot_put_anything_in_force() -> None:
    world = ChangingWorld(WITH_NODES)
    pending = world.loosen(policy=WITH_NODES)
    world.carry("node0", world.consent("coord", pending.terms.id), world.consent("client", pending.terms.id))
    good, other = world.consent("node1", pending.terms.id), world.consent("node1", b"\x09" * 32)
    for bad in (
        SignedStatement(good.data, bytes(64)),
        SignedStatement(other.data.replace(b"\x09" * 32, pending.terms.id), other.signature),
    ):
        with pytest.raises(BadMessage, match="statement-signature"):
            world.carry("node0", bad)
    world.wait(3 * DAY_MS)
    assert (world.limit(), pending.agreed) == ("50_000sat", {world.identity("node0").public})


def test_announcements_that_are_dropped_block_a_change_that_needs_a_consent() -> None:
    world = ChangingWorld(WITH_NODES)

    def deaf(envelope: Envelope) -> Iterable[Envelope]:
        return [] if envelope.kind is Kind.BOARD else [envelope]

    world.hook = deaf
    pending = world.loosen(policy=WITH_NODES)
    world.wait(3 * DAY_MS)
    assert (world.limit(), world.node("node1").policies.heard.heard) == ("50_000sat", {})
    world.hook = lambda envelope: [envelope]
    world.run(ms=RETRIED_MS + 1_000)
    world.decide("node1", pending.terms.id, True)
    assert world.limit() == "60_000sat"


def test_messages_may_be_lost_repeated_and_altered() -> None:
    world = ChangingWorld(WITH_NODES, seed=7)
    world.hook = rough(world.random, lose=0.4, repeat=0.3, alter=0.1, late_ms=500)
    pending = world.loosen(policy=WITH_NODES)
    assert world.run(lambda: bool(world.node("node1").policies.heard.heard), ms=20 * RETRIED_MS)
    world.answer("node1", Answer(pending.terms.id, True))
    assert world.run(lambda: len(pending.agreed) == 2, ms=20 * RETRIED_MS), "said again when asked again"


def test_whoever_was_away_hears_of_it_and_a_coordinator_that_starts_is_told_again() -> None:
    world = ChangingWorld(WITH_NODES)
    world.stop("node1")
    world.stop("coord")
    pending = world.loosen(policy=WITH_NODES)
    world.restart("node1")
    world.restart("coord")
    world.run(ms=10_000)
    assert world.heard("node1").terms == pending.terms


# A node that lies.


def test_texts_that_are_not_what_the_digests_say_are_not_heard() -> None:
    world = ChangingWorld()
    world.loosen()
    true = announced(world)
    for lie, code in (
        (replace(true, nonce=b"\x01" * 32, text=true.old_text), "change-digest"),
        (replace(true, nonce=b"\x02" * 32, old_text=true.text), "change-digest"),
        (replace(true, nonce=b"\x03" * 32, text="schema: 9\n"), "change-text"),
        (replace(true, nonce=b"\x04" * 32, base="schema: 9\n"), "change-text"),
    ):
        forged(world, "node0", lie)
        assert code in world.seats["node1"].told[-1].text
    assert heard(world) == {true.nonce}


def test_a_change_that_has_ended_is_not_news() -> None:
    world = ChangingWorld()
    world.stop("node1")
    world.decide("node0", world.loosen().terms.id, False)
    come_back(world, "node1")
    assert not heard(world)


@pytest.mark.parametrize("lie", [{}, {"text": "schema: 9\n"}], ids=["readable", "unreadable"])
def test_only_so_many_changes_of_a_node_are_read_in_a_day(lie: dict[str, str]) -> None:
    world = ChangingWorld()
    world.loosen()
    world.stop("node0")
    true, notices = announced(world), world.seats["node1"].told
    for number in range(MAX_PEER_CHANGES + 4):
        forged(world, "node0", replace(true, nonce=number.to_bytes(32, "big"), **lie))
    forged(world, "node0", replace(true, nonce=b"\xff" * 32))
    assert sum("wants a looser" in notice.text for notice in notices) == MAX_PEER_CHANGES
    assert world.loosen("node2").terms.nonce in heard(world) and b"\xff" * 32 not in heard(world)
    world.wait(DAY_MS + HOUR_MS)
    world.restart("node1")
    assert b"\xff" * 32 in heard(world)
    assert len(heard(world)) <= MAX_PEER_CHANGES + 1


def test_an_owner_whose_quota_is_full_is_told_and_keeps_her_pending_change(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    kind = StatementKind.POLICY_PROPOSAL
    monkeypatch.setitem(RULES, kind, dataclasses.replace(RULES[kind], quota=1))
    world = ChangingWorld()
    pending = world.loosen()
    with pytest.raises(NothingToAnswer, match="policy-proposal"):
        world.propose_policy("node0", OWNER_ALONE.replace("50_000sat", "70_000sat"))
    assert world.pending() is pending


def test_a_consent_given_is_repeated_and_kept_over_a_restart() -> None:
    world = ChangingWorld(WITH_NODES)
    pending = world.loosen(policy=WITH_NODES)
    world.stop("coord")
    world.answer("node1", Answer(pending.terms.id, True))
    world.restart("node1")
    assert world.heard("node1").state == "consented"
    with pytest.raises(NothingToAnswer, match="does not allow"):
        world.answer("node2", Answer(pending.terms.id, True))
    world.restart("coord")
    world.run(ms=2 * RETRIED_MS)
    assert len(pending.agreed) == 2


def test_an_approval_may_become_a_rejection_and_never_the_other_way() -> None:
    world = ChangingWorld(WITH_NODES)
    pending = world.loosen(policy=WITH_NODES)
    world.decide("node1", pending.terms.id, True)
    world.stop("coord")
    world.answer("node1", Answer(pending.terms.id, False))
    with pytest.raises(NothingToAnswer, match="cancelled"):
        world.answer("node1", Answer(pending.terms.id, True))
    world.restart("coord")
    world.run(ms=2 * RETRIED_MS)
    assert world.node("node0").policies.own.pending == {}


# Crashes.


def life(world: ChangingWorld) -> None:
    """Run a change that needs a consent, from proposal to activation."""
    if not world.node("node0").policies.own.pending and world.version() == 1:
        world.propose_policy("node0", looser(WITH_NODES))
    world.run(ms=2_000)
    for heard in world.node("node1").policies.heard.heard.values():
        if heard.state in {"pending", "consented"}:
            world.answer("node1", Answer(heard.terms.id, True))
    world.run(ms=2_000)
    world.wait(48 * HOUR_MS)


@pytest.mark.parametrize("moment", ["before", "committed", "sent"])
@pytest.mark.parametrize("kind", ["change-proposed", "change-consented", "change-ended"])
def test_nothing_is_in_force_before_its_record_wherever_it_dies(kind: str, moment: str) -> None:
    world = ChangingWorld(WITH_NODES)
    died: list[str] = []
    perform = world.perform

    def mortal(name: str, step: object) -> None:
        assert isinstance(step, Step)
        if name == "node0" and not died and kind in {record.kind for record in step.store}:
            died.append(kind)
            if moment != "before":
                world.seats[name].disk.extend(step.store)
            for outgoing in step.send if moment == "sent" else ():
                world.send(name, outgoing)
            world.stop(name)
            return
        perform(name, step)

    world.perform = mortal  # type: ignore[method-assign]
    for _ in range(3):
        if world.seats["node0"].machine is None:
            records = [read(record) for record in world.seats["node0"].disk if record.kind == "policy"]
            world.restart("node0")
            last = records[-1]
            assert isinstance(last, PolicyRecord)
            assert world.version() == last.version
            world.confirm_clock()
            world.run(ms=RETRIED_MS + 1_000)
        try:
            life(world)
        except AssertionError:
            assert world.seats["node0"].machine is None
    assert died == [kind]
    assert (world.limit(), world.version()) == ("60_000sat", 2)
    kept = [one for one in world.kept("node0", ChangeEnded) if isinstance(one, ChangeEnded)]
    assert [one.code for one in kept] == ["in-force"]


# The effect of the active policy on requests.


def ask(world: ChangingWorld, wallet: Wallet, label: str, sats: int) -> bytes:
    view = world.request(wallet, payment(wallet, script=SCRIPT, label=label, amount_sats=sats))
    world.run(ms=3_000)
    return view.subject.request_id


def judged(world: ChangingWorld, request_id: bytes) -> tuple[Decision, bytes]:
    node = world.node("node0")
    ticket, trace = node.ticket(request_id), node.signing.tickets.ended.get(request_id)
    if ticket is not None:
        return ticket.judgement.decision, ticket.judgement.policy_digest
    assert trace is not None
    return trace.decision, trace.policy_digest


def test_a_tightening_ends_standing_approvals_in_the_same_step() -> None:
    world = ChangingWorld()
    wallet = world.make_wallet()
    world.stop("node1")
    world.stop("node2")
    request_id = ask(world, wallet, "a", 45_000)
    decision, digest = judged(world, request_id)
    assert decision is Decision.APPROVE
    assert digest == world.node("node0").policies.profiles.digest_for(wallet.wallet_id)
    step = world.propose_policy("node0", tighter(OWNER_ALONE))
    assert {"policy", "judged"} <= {record.kind for record in step.store}
    decision, after = judged(world, request_id)
    assert decision is Decision.REFUSE
    assert after == world.node("node0").policies.profiles.digest_for(wallet.wallet_id) != digest


def test_a_loosening_changes_verdicts_and_their_digest_only_when_it_is_in_force() -> None:
    world = ChangingWorld()
    wallet = world.make_wallet()
    digest = world.node("node0").policies.profiles.digest_for(wallet.wallet_id)
    world.loosen()
    assert judged(world, ask(world, wallet, "a", 55_000)) == (Decision.REFUSE, digest)
    world.wait(DAY_MS)
    after = world.node("node0").policies.profiles.digest_for(wallet.wallet_id)
    assert after != digest
    assert judged(world, ask(world, wallet, "b", 55_000)) == (Decision.APPROVE, after)


def test_no_change_refills_a_budget() -> None:
    budget = (
        HEAD.replace("velocity: unlimited", "velocity: [{window: 24h, count: 4}]")
        + "change: {cooldown: 1h}\n"
    )
    world = ChangingWorld(budget)
    wallet = world.make_wallet()
    for label in "ab":
        ask(world, wallet, label, 10_000)
    signed = [name for name in world.node_names if spent(world, name, wallet)]
    name = signed[0]
    before = spent(world, name, wallet)
    world.propose_policy(name, tighter(budget))
    assert spent(world, name, wallet) == before
    world.propose_policy(name, budget.replace("count: 4", "count: 8"))
    world.wait(HOUR_MS)
    assert world.version(name) == 3
    assert spent(world, name, wallet) == before
    world.propose_policy(name, tighter(budget), wallet.wallet_id)
    assert spent(world, name, wallet) == before
    world.restart(name)
    assert spent(world, name, wallet) == before


def spent(world: ChangingWorld, name: str, wallet: Wallet) -> int:
    """Count the spends that a node has booked."""
    book = world.watch.judges[name].inner
    found = book.book_of(wallet.wallet_id)  # type: ignore[attr-defined]
    assert isinstance(found, Book)
    return len(found.entries)
