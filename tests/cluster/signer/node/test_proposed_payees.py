"""One proposal adds a payee on every node, each by its own rule."""

from __future__ import annotations

import pytest
from worlds.audited_worlds import audit_of, blamed
from worlds.suppliers import (
    ACME,
    COMPANY,
    COOLDOWN_MS,
    DAY_MS,
    HOUR_MS,
    OTHER,
    SupplierWorld,
    address,
    with_rule,
)
from worlds.twins import unlike

from cluster.admin.policy.payee_views import shown_at_approver, shown_at_node
from cluster.coordinator.awaited import awaited
from cluster.errors import UsageError
from cluster.protocol.board.sync import SILENT_AFTER_MS
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.table import note
from cluster.protocol.requests.changes.payee_proposals import MAX_OPEN
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import NothingToAnswer
from cluster.signer.node.policies.payees.payee_texts import MAX_GROWN_BYTES

IN_FORCE, PENDING = {("in-force", "none")}, {("pending", "none")}
DESCRIPTOR = (
    "wpkh(tpubD6NzVbkrYhZ4XDic9EBkc8B26k9kAcmxPHWNRpcY1H8UfMZ5UCeW3hwY6pGhqrXHUZz37LBajBmEzNt1VfAoQ8pDJemZPiGc3aJfyprYdnC"
    "/0/*)#k57ygesv"
)


def sent_payees(world: SupplierWorld, to: str = "") -> int:
    headers = (header_of(sent.letter) for seat in world.seats.values() for sent in seat.said)
    return sum(it.kind is Kind.BOARD and (not to or it.addressee == world.key(to)) for it in headers)


def test_one_proposal_and_one_consent_add_a_supplier_after_the_cooldown() -> None:
    world = SupplierWorld(t=3, n=5)
    payee_id = world.propose_payee("ann")
    shown = world.seen_by("ben", payee_id)
    assert (shown.addresses, shown.name, shown.consents, shown.missing) == (
        [ACME],
        "acme",
        ["ann"],
        ["ben or cara"],
    )
    assert (shown.is_asked, shown.can) == (True, ["consent", "cancel"])
    assert shown.takes_effect_at_ms == pytest.approx(world.now.wall_ms + 48 * HOUR_MS, abs=60_000)
    assert "tier usual" in " ".join(shown.lines)
    assert awaited(world.coordinator, world.now)[payee_id] == {world.key("ben"), world.key("cara")}
    assert (world.seen_by("ivy", payee_id).can, world.asked("node0")) == ([], [])
    world.reply(payee_id, "ben")
    assert not world.seen_by("cara", payee_id).is_asked
    world.wait(47 * HOUR_MS)
    assert not world.listing()
    assert not world.is_paid_unasked()
    world.wait(HOUR_MS + 120_000)
    assert world.listing() == world.everyone
    assert f"- {ACME}   # acme\n" in world.text()
    assert world.is_paid_unasked()
    assert world.names() == {ACME: "acme"}
    assert shown_at_approver(world.fetch("ann"), world.now.wall_ms) == []
    assert not blamed(audit_of(world))
    assert not unlike(world)
    world.settle(SILENT_AFTER_MS + 5_000)  # a coordinator repeats for that long to a command that has ended
    before = sent_payees(world)
    world.settle(30_000)
    assert sent_payees(world) == before, "machines that are level say nothing"


def test_an_owners_proposal_is_only_that_owners_consent() -> None:
    world = SupplierWorld()
    payee_id = world.propose_payee("node1", DESCRIPTOR, "Müller & Söhne")
    assert shown_at_node(world.node("node0"), world.now.wall_ms)[0].missing == ["2 of ann, ben and cara"]
    world.reply(payee_id, "ann")
    world.wait(COOLDOWN_MS)
    assert world.ends(payee_id) == PENDING
    assert world.propose_payee("cara", DESCRIPTOR, "Müller & Söhne") == payee_id, (
        "the same command is a consent"
    )
    assert world.ends(payee_id) == IN_FORCE
    assert len(world.node("node2").policies.profiles.profile_for(NO_WALLET).listed_scripts) == 100
    assert world.names() == {}


def test_a_node_that_was_off_gets_it_all_later_also_after_restarts_and_snapshots() -> None:
    world = SupplierWorld()
    world.stop("node2")
    payee_id = world.propose_payee("ann")
    assert "at node2: not received yet" in " ".join(world.seen_by("ann", payee_id).lines)
    world.reply(payee_id, "ben")
    world.wait(DAY_MS)
    for name in ("coord", "node0"):
        world.snapshot(name)
        world.restart(name)
    world.settle(11_000)
    world.wait(DAY_MS + 120_000)
    assert world.listing() == {"node0", "node1"}
    world.stop("node0")
    world.stop("node1")
    world.restart("coord")
    world.restart("node2")
    world.settle(11_000)
    assert world.ends(payee_id, "node2") == PENDING, "its cooldown counts from when it stored the proposal"
    world.wait(COOLDOWN_MS)
    assert world.listing() == {"node2"}


def test_nobody_is_asked_for_more_because_a_node_went_off_before_the_last_consent() -> None:
    world = SupplierWorld()
    payee_id = world.propose_payee("ann")
    world.stop("node2")
    world.reply(payee_id, "ben")
    shown = world.seen_by("cara", payee_id)
    assert (shown.is_asked, shown.missing) == (False, [])
    assert any(line.startswith("at node2") and "must be online" in line for line in shown.lines)
    world.wait(COOLDOWN_MS)
    assert world.propose_payee("cara") == payee_id, (
        "a repeat proposes nothing while the first can still arrive"
    )
    world.wait(30 * DAY_MS)
    assert world.propose_payee("cara") != payee_id


def test_a_client_learns_the_name_months_later_even_from_a_coordinator_that_lost_its_disk() -> None:
    world = SupplierWorld()
    world.add()
    unanswered = world.propose_payee("ann", OTHER, "other")
    world.wait(100 * DAY_MS)
    for name in ("coord", *world.node_names):
        world.snapshot(name)
        world.restart(name)
    world.seats["coord"].disk.clear()
    world.restart("coord")
    world.settle(11_000)
    assert unanswered not in world.node("node0").policies.payees.dossiers
    assert world.names() == {ACME: "acme"}


@pytest.mark.parametrize("who", ["cara", "ben", "ann"])
def test_whoever_may_cancel_a_change_cancels_it_everywhere(who: str) -> None:
    world = SupplierWorld()
    world.stop("node2")
    payee_id = world.propose_payee("ann")
    world.reply(payee_id, "ben")
    world.reply(payee_id, who, yes=False)
    world.restart("node2")
    world.settle(6_000)
    world.wait(COOLDOWN_MS)
    assert (world.listing(), world.ends(payee_id)) == (set(), {("cancelled", "none")})
    assert f"cancelled by {who}" in world.seen_by("ben", payee_id).lines[-1]


def test_an_owner_cancels_or_tightens_only_for_their_own_node() -> None:
    world = SupplierWorld()
    payee_id = world.propose_payee("ann")
    world.reply(payee_id, "ben")
    world.reply(payee_id, "node0", yes=False)
    world.propose_policy("node1", COMPANY.replace("cooldown: 48h", "cooldown: 49h"))
    world.wait(COOLDOWN_MS)
    assert (world.listing(), world.ends(payee_id, "node1")) == ({"node2"}, {("cancelled", "tightened")})
    assert world.names() == {}, "fewer than t nodes have it"
    with pytest.raises(NothingToAnswer, match="cancelled here"):
        world.reply(payee_id, "node0")


def test_an_owner_is_told_that_her_tightening_has_ended_a_payee_and_can_propose_it_again() -> None:
    world = SupplierWorld()
    payee_id = world.propose_payee("node1")
    step = world.propose_policy("node1", COMPANY.replace("cooldown: 48h", "cooldown: 49h"))
    assert [notice.subject for notice in step.notify] == [payee_id]
    assert world.ends(world.propose_payee("node1"), "node1") == PENDING


def test_a_longer_cooldown_set_while_the_node_is_stopped_cancels_it_too() -> None:
    world = SupplierWorld()
    payee_id = world.propose_payee("ann")
    world.reply(payee_id, "ben")
    profiles, tighter = (
        world.node("node0").policies.profiles,
        Texts(COMPANY.replace("cooldown: 48h", "cooldown: 49h")),
    )
    world.stop("node0")
    world.seats["node0"].disk.append(
        note(profiles.entry_of(tighter, NO_WALLET, at_ms=world.now.wall_ms, policy_ms=0))
    )
    world.restart("node0")
    assert world.ends(payee_id, "node0") == {("cancelled", "tightened")}


def test_other_payees_and_looser_policies_that_take_effect_meanwhile_do_not_cancel_it() -> None:
    world = SupplierWorld()
    payee_id = world.propose_payee("ann", OTHER, "other")
    world.propose_policy("node0", COMPANY.replace("sent_up_to: 0.5btc", "sent_up_to: 0.6btc"))
    world.settle()
    for name in ("ann", "ben"):
        world.settle()
        world.answer_change(name, next(iter(world.person(name).changes.views)), True)
        world.settle()
    world.add()
    world.restart("node0")
    world.settle(11_000)
    world.reply(payee_id, "ben")
    assert world.listing() == world.listing(OTHER) == world.everyone
    assert "0.6btc" in world.text()


def test_it_waits_for_the_owners_own_change_and_never_replaces_it() -> None:
    world = SupplierWorld()
    payee_id = world.propose_payee("ann")
    world.reply(payee_id, "ben")
    world.propose_policy("node0", COMPANY.replace("sent_up_to: 0.5btc", "sent_up_to: 0.6btc"))
    world.wait(COOLDOWN_MS)
    [change] = world.node("node0").policies.own.pending.values()
    assert world.ends(payee_id, "node0") == {("pending", "own-change")}
    world.reply(change.terms.id, "node0", yes=False)
    assert world.listing() == world.everyone


def test_a_policy_without_channels_takes_no_offer() -> None:
    world = SupplierWorld()
    assert world.ends(world.propose_payee(to=f"offer:{'ab' * 32}")) == {("not-taken", "no-channels")}


def test_a_node_without_the_key_says_so_and_keeps_its_policy() -> None:
    world = SupplierWorld()
    world.propose_policy("node2", COMPANY.replace(", payees: suppliers", ""))
    payee_id = world.add()
    assert (world.listing(), world.ends(payee_id, "node2")) == (
        {"node0", "node1"},
        {("not-taken", "no-list")},
    )
    assert (
        "at node2: not taken, because its policy has no `change.payees`"
        in world.seen_by("ann", payee_id).lines[-1]
    )


def test_a_deny_rule_still_wins() -> None:
    world = SupplierWorld(COMPANY + f"deny: [{{name: blocked, when: {{pays_any: {ACME}}}}}]\n")
    world.add()
    assert world.listing() == world.everyone
    assert not world.is_paid_unasked()


def test_a_profile_adds_the_payee_to_its_bases_list() -> None:
    world = SupplierWorld()
    child = "schema: 1\nname: mine\nnetwork: regtest\nextends: company\nchange: {cooldown: 72h, payees: suppliers}\n"
    world.propose_policy("node0", child, base=COMPANY)
    world.add()
    assert world.listing() == {"node1", "node2"}
    world.wait(DAY_MS)
    assert (world.listing(), world.text()) == (world.everyone, child)


def test_a_proposal_for_one_wallet_never_changes_a_policy_that_others_share() -> None:
    world = SupplierWorld()
    world.make_wallet(1, "second")
    world.propose_policy("node0", COMPANY, world.wallet.wallet_id)
    payee_id = world.propose_payee("ann", wallet_id=world.wallet.wallet_id)
    world.reply(payee_id, "ben")
    world.wait(COOLDOWN_MS)
    assert (world.ends(payee_id, "node0"), world.ends(payee_id, "node1")) == (
        IN_FORCE,
        {("not-taken", "no-policy")},
    )
    assert not world.listing()


@pytest.mark.parametrize(
    ("policy", "why"),
    [
        (COMPANY + ("#" * 99 + "\n") * ((MAX_GROWN_BYTES - len(COMPANY)) // 100 + 1), "policy-full"),
        (
            COMPANY.replace("    - own\n", "    # suppliers: []\n    [own]\n"),
            "policy-full",
        ),
        (with_rule("people: {treasurer: 2}, cooldown: 30d"), "long-cooldown"),
    ],
    ids=["full", "edit hits a comment", "long"],
)
def test_a_node_that_could_never_add_it_says_so_at_once(policy: str, why: str) -> None:
    world = SupplierWorld(policy)
    assert world.ends(world.propose_payee("ann")) == {("not-taken", why)}


def test_an_expired_proposal_takes_no_consent() -> None:
    world = SupplierWorld()
    payee_id = world.propose_payee("ann")
    world.wait(30 * DAY_MS)
    with pytest.raises(ValueError, match="is expired"):
        world.reply(payee_id, "ben")
    with pytest.raises(NothingToAnswer, match="is expired"):
        world.reply(payee_id, "node0")
    assert not world.listing()


def test_a_name_is_taken_until_its_payee_is_removed() -> None:
    world = SupplierWorld()
    payee_id = world.add()
    for who in ("cara", "node0"):
        with pytest.raises(UsageError) as raised:
            world.propose_payee(who, OTHER, "ACME")
        assert raised.value.code == "payee-name-taken"
    for node in world.node_names:
        step = world.propose_policy(node, COMPANY)
        assert any(f"no longer lists the payee {ACME} acme" in notice.text for notice in step.notify)
    assert world.ends(payee_id) == {("removed", "none")}
    world.settle()
    world.add(OTHER, "acme")
    assert world.names() == {OTHER: "acme"}


def test_a_proposer_has_at_most_8_that_wait_for_consents() -> None:
    world = SupplierWorld()
    world.stop("node2")
    made = [world.propose_payee("ann", address(number), "") for number in range(MAX_OPEN)]
    with pytest.raises(UsageError) as raised:
        world.propose_payee("ann", address(100), "")
    assert raised.value.code == "too-many-proposals"
    ninth, dossier = world.made_up("ann", addresses=(address(100),))
    world.push(dossier, to=("node0",))
    assert world.ends(ninth, "node0", "node1") == {("not-taken", "crowded")}
    for payee_id in made:
        world.reply(payee_id, "ben")
    world.reply(tenth := world.propose_payee("ann", address(101), ""), "ben")
    world.restart("node2")
    world.settle(6_000)
    assert world.ends(tenth) == PENDING, "those that have their consents do not count at a node that was off"


def test_nodes_carry_a_proposal_between_coordinators() -> None:
    world = SupplierWorld(coordinators=("coord", "second"))
    payee_id = world.propose_payee("ann")
    world.stop("coord")
    world.reply(payee_id, "ben")
    world.wait(COOLDOWN_MS)
    assert world.listing() == world.everyone


@pytest.mark.parametrize(("who", "cancels"), [("ann", True), ("cara", True), ("node0", False)])
def test_a_node_that_is_off_is_not_said_to_add_a_cancelled_payee(who: str, cancels: bool) -> None:
    world = SupplierWorld()
    payee_id = world.propose_payee("ann")
    world.reply(payee_id, "ben")
    world.stop("node2")
    world.reply(payee_id, who, yes=False)
    line = next(line for line in world.seen_by("ben", payee_id).lines if "node2" in line)
    assert ("cancellation" in line, "takes effect" in line) == (cancels, not cancels)
