"""One party removes a payee from every node at once, and can do nothing else by that."""

from __future__ import annotations

import pytest
from worlds.audited_worlds import audit_of, blamed
from worlds.seeded_company import SeededCompany
from worlds.spends import payment
from worlds.suppliers import ACME, COMPANY, COOLDOWN_MS, DAY_MS, HOUR_MS, OTHER, RULE, SupplierWorld, address
from worlds.twins import unlike

from cluster.admin.control.pending import RemovalProposed
from cluster.admin.policy.payee_finding import find_payee
from cluster.admin.policy.payee_views import shown_at_node
from cluster.admin.signing.answered import Answered
from cluster.admin.signing.precedent_lines import precedents_at_approver, precedents_at_node
from cluster.errors import StateError
from cluster.protocol.board.payee_drafts import Draft
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import PayeeName, PayeeReport
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.payee_proposals import MAX_OPEN, MAX_REMOVED_A_DAY, Action
from cluster.protocol.requests.precedents import warning_kinds
from cluster.signer.judge.grants import GrantBody, sign_grant
from cluster.signer.node.owner_commands import Freeze, GrantGiven
from taproot import Network, WalletPath, address_to_script, descriptor_scripts, script_to_address
from taproot.checksum import with_checksum

REMOVED = {("in-force", "none")}
MANY = [address(number) for number in range(10, 30)]
DESCRIPTOR = (
    "wpkh(tpubD6NzVbkrYhZ4XDic9EBkc8B26k9kAcmxPHWNRpcY1H8UfMZ5UCeW3hwY6pGhqrXHUZz37LBajBmEzNt1VfAoQ8pDJemZPiGc3aJfyprYdnC"
    "/0/*)#k57ygesv"
)


def listing(*items: str, policy: str = COMPANY) -> str:
    """Return a policy, without its test cases, whose suppliers are these items."""
    rules = policy[: policy.index("\ntests:")]
    return rules.replace("    - own\n", "".join(f"    - {item}\n" for item in ("own", *items)), 1) + "\n"


def with_tier(tier: str, policy: str) -> str:
    return policy.replace("  - name: by-two-treasurers", f"  - {tier}\n  - name: by-two-treasurers")


def digests(world) -> list[bytes]:
    return [world.node(name).policies.profiles.digest_for(NO_WALLET) for name in world.node_names]


def listed_count(world, node: str = "node0") -> int:
    return sum(node in world.listing(to) for to in MANY)


def test_one_treasurer_removes_a_supplier_everywhere_and_a_node_that_was_off_follows() -> None:
    world = SupplierWorld(t=3, n=5)
    world.add()
    world.stop("node4")
    removal = world.disallow("cara")
    assert not world.listing()
    assert not world.is_paid_unasked()
    shown = world.seen_by("cara", removal)
    assert isinstance(shown, RemovalProposed)
    assert (shown.unconfirmed, shown.is_enough) == (["node4"], True)
    assert world.names() == {}
    assert world.ends(world.disallow("cara"), "node0") == {("in-force", "unchanged")}
    world.wait(3 * DAY_MS)
    world.restart("node4")
    world.settle(11_000)
    assert (world.listing(), {state for state, _ in world.ends(removal)}) == (set(), {"in-force"})
    assert world.seen_by("cara", removal).unconfirmed == []
    assert not blamed(audit_of(world))
    assert not unlike(world)


def test_a_removal_is_not_enough_while_the_other_nodes_can_sign_alone() -> None:
    world = SupplierWorld(listing(ACME))
    world.stop("node1")
    world.stop("node2")
    shown = world.seen_by("ann", world.disallow())
    assert (shown.unconfirmed, shown.is_enough) == (["node1", "node2"], False)


def test_a_node_that_was_off_for_months_still_removes_the_payee() -> None:
    world = SupplierWorld(listing(ACME))
    world.stop("node2")
    world.disallow()
    world.wait(100 * DAY_MS)
    world.restart("node2")
    world.settle(11_000)
    assert not world.listing()


def test_a_node_that_cannot_read_a_removal_pays_nobody_unasked_until_it_restarts(monkeypatch) -> None:
    def fail(node, past):
        raise StateError("removed by an upgrade", code="restart-needed")

    with monkeypatch.context() as patch:
        patch.setattr("cluster.admin.policy.payee_verbs._load_handler", fail)
        world = SupplierWorld(listing(ACME, OTHER))
    assert world.is_paid_unasked()
    world.disallow()
    assert [world.node(name).policies.payees for name in world.node_names] == [None] * 3
    assert not world.is_paid_unasked()
    for name in world.node_names:
        world.restart(name)
    world.settle(11_000)
    assert (world.is_paid_unasked(), world.is_paid_unasked(OTHER)) == (False, True)


def test_a_frozen_wallet_loses_the_payee_too() -> None:
    world = SupplierWorld(listing(ACME))
    for name in world.node_names:
        world.answer(name, Freeze(world.wallet.wallet_id))
    world.disallow()
    assert not world.listing()


def test_a_removal_ends_its_own_addition_and_other_payees_keep_waiting() -> None:
    world = SupplierWorld(listing(MANY[0]))
    acme, other = world.propose_payee("ann"), world.propose_payee("ann", OTHER, "other")
    for payee_id in (acme, other):
        world.reply(payee_id, "ben")
    world.disallow("cara", ACME)
    world.disallow("cara", MANY[0])
    world.restart("node1")
    world.wait(COOLDOWN_MS)
    assert world.ends(acme) == {("cancelled", "disallowed")}
    assert (world.listing(), world.listing(OTHER)) == (set(), world.everyone)


def test_a_node_that_missed_the_addition_and_the_removal_never_lists_the_payee() -> None:
    world = SupplierWorld()
    world.stop("node2")
    addition = world.add()
    world.disallow()
    world.restart("node2")
    world.wait(COOLDOWN_MS)
    assert world.ends(addition, "node2") == {("cancelled", "disallowed")}


def test_an_addition_that_a_coordinator_withheld_until_after_the_removal_is_cancelled() -> None:
    world = SupplierWorld()
    addition, dossier = world.made_up("ann", "ben")
    world.disallow("cara")
    world.push(dossier)
    world.wait(COOLDOWN_MS)
    assert (world.ends(addition), world.listing()) == ({("cancelled", "disallowed")}, set())


@pytest.mark.parametrize("is_listed", [False, True])
def test_a_waiting_change_of_an_owner_does_not_bring_the_payee_back(is_listed: bool) -> None:
    world = SupplierWorld(listing(ACME) if is_listed else COMPANY)
    world.propose_policy("node0", listing(ACME, OTHER))
    [pending] = world.node("node0").policies.own.pending.values()
    world.settle()
    for name in ("ann", "ben"):
        world.answer_change(name, pending.terms.id, True)
    world.disallow("cara")
    world.wait(COOLDOWN_MS)
    assert not world.listing()
    ended = world.node("node0").policies.own.ended[pending.terms.id]
    assert ended.code == ("in-force" if is_listed else "cancelled")
    assert (OTHER in world.text("node0")) == is_listed


def test_a_replay_does_not_remove_a_payee_that_was_added_again() -> None:
    world = SupplierWorld(listing(ACME))
    first = world.disallow()
    replay = world.replay_of(first)
    world.add()
    assert world.listing() == world.everyone
    world.restart("node0")
    world.push(replay)
    assert world.listing() == world.everyone
    assert world.disallow() != first
    assert not world.listing()


def test_a_node_that_was_off_during_a_removal_and_a_new_addition_ends_up_with_the_payee() -> None:
    world = SupplierWorld(listing(ACME))
    world.stop("node2")
    world.disallow()
    world.add()
    world.restart("node2")
    world.settle(11_000)
    assert "node2" not in world.listing()
    world.wait(COOLDOWN_MS)
    assert world.listing() == world.everyone


def test_one_party_removes_eight_payees_a_day_until_it_is_suspended() -> None:
    world = SupplierWorld(listing(*MANY))
    removals = [world.disallow("ann", to) for to in MANY]
    assert listed_count(world) == len(MANY) - MAX_REMOVED_A_DAY
    assert world.ends(removals[-1]) == {("pending", "daily-limit")}
    assert world.asked("node0") == []
    world.snapshot("node0")
    world.restart("node0")
    world.wait(23 * HOUR_MS)
    assert listed_count(world) == len(MANY) - MAX_REMOVED_A_DAY
    world.wait(2 * HOUR_MS)
    assert listed_count(world) == len(MANY) - 2 * MAX_REMOVED_A_DAY
    world.suspend("ann", *world.node_names)
    world.wait(2 * DAY_MS)
    assert listed_count(world) == len(MANY) - 2 * MAX_REMOVED_A_DAY
    assert world.ends(removals[-1]) == {("not-taken", "proposer")}
    assert world.ends(world.disallow("ann", MANY[-1])) == {("not-taken", "proposer")}
    assert world.ends(world.disallow("ben", MANY[-1])) == REMOVED


def test_several_payees_in_one_removal_count_each_and_a_second_party_lifts_the_limit() -> None:
    world = SupplierWorld(listing(*MANY))
    world.disallow("ann", *MANY[:7])
    waiting = world.disallow("ann", *MANY[7:9])
    assert listed_count(world) == len(MANY) - 7
    world.reply(waiting, "ben")
    assert (listed_count(world), world.ends(waiting)) == (len(MANY) - 9, REMOVED)


@pytest.mark.parametrize(("who", "removed_at"), [("ivy", set()), ("node0", {"node0"})])
def test_a_party_that_may_not_cancel_only_asks_those_who_may(who: str, removed_at: set[str]) -> None:
    world = SupplierWorld(listing(ACME))
    waiting = world.propose_payee("ann", OTHER, "other")
    removal = world.disallow(who)
    other = world.disallow(who, OTHER)
    assert world.listing() == world.everyone - removed_at
    assert world.ends(waiting, "node1") == {("pending", "none")}
    assert world.asked("node1") == [removal, other]
    shown = world.seen_by("ben", removal)
    assert (shown.is_asked, shown.missing) == (True, ["ann, ben or cara"])
    world.reply(removal, "ben")
    assert not world.listing()


def test_nobody_takes_a_removal_back_from_a_node_that_was_off() -> None:

    world = SupplierWorld(listing(ACME))
    removal, statements = world.made_up_removal("ann")
    world.push([world.signed(who, StatementKind.CANCELLATION, removal) for who in ("ann", "ben")], statements)
    assert not world.listing()


def test_a_removal_that_was_withheld_for_a_year_still_counts() -> None:
    world = SupplierWorld(listing(ACME))
    _, removal = world.made_up_removal("ann")
    world.wait(365 * DAY_MS)
    world.push(removal)
    assert not world.listing()


def test_a_policy_without_the_key_waits_for_its_owner() -> None:
    world = SupplierWorld(
        listing(ACME, policy=COMPANY.replace(RULE, "change: {people: {treasurer: 2}, cooldown: 48h}"))
    )
    removal = world.disallow()
    world.reply(removal, "ben")
    world.wait(COOLDOWN_MS)
    assert (world.listing(), world.ends(removal)) == (world.everyone, {("pending", "owner-only")})
    world.reply(removal, "node0")
    world.reply(removal, "node1", yes=False)
    assert world.listing() == {"node1", "node2"}
    assert [world.ends(removal, name) for name in ("node1", "node2")] == [
        {("cancelled", "none")},
        {("pending", "owner-only")},
    ]


def test_a_removal_never_lifts_a_deny() -> None:
    policy = listing().replace("lists:\n", f"lists:\n  blocked: [{ACME}]\n")
    world = SupplierWorld(policy + "deny:\n  - {name: blocked, when: {pays_any: [blocked]}}\n")
    before = digests(world)
    for who in ("ann", "node0"):
        assert world.ends(world.disallow(who)) == {("in-force", "unchanged")}
    assert digests(world) == before


def test_a_removal_that_would_reach_a_looser_tier_waits_for_the_owner_and_then_as_a_change() -> None:
    strict = listing(ACME).replace("    then: approve\n", "    then: ask\n", 1)
    world = SupplierWorld(
        with_tier("{name: petty, when: {pays_only: anyone, sent_up_to: 1btc}, then: approve}", strict)
    )
    removal = world.disallow()
    assert (world.listing(), world.ends(removal)) == (world.everyone, {("pending", "loosens")})
    world.reply(removal, "node0")
    world.wait(COOLDOWN_MS)
    assert (world.listing(), world.ends(removal, "node0")) == (
        world.everyone,
        {("not-taken", "became-change")},
    )
    assert len(world.node("node0").policies.own.pending) == 1


def test_a_removal_never_changes_the_rescue() -> None:
    policy = listing(ACME).replace("lists:\n", f"lists:\n  vault: [{ACME}]\n")
    policy = with_tier(
        "{name: to-vault, when: {pays_only: [vault]}, then: {ask: {people: {treasurer: 2}}}}", policy
    )
    world = SupplierWorld(policy + "rescue: {to: vault, fee: 20_000sat}\n")
    removal = world.disallow()
    assert world.ends(removal) == {("not-taken", "cannot-edit")}
    profile = world.node("node0").policies.profiles.profile_for(NO_WALLET)
    assert profile.rescue.to.scripts == {address_to_script(ACME, Network.REGTEST)}
    assert not profile.lists["suppliers"].scripts


def test_a_removal_of_an_own_address_changes_nothing() -> None:

    world = SupplierWorld()
    before = digests(world)
    own = str(script_to_address(world.wallet.public.script(WalletPath(0, 0)), Network.REGTEST))
    assert (world.ends(world.disallow("ann", own)), digests(world)) == ({("in-force", "unchanged")}, before)


def test_a_descriptor_goes_whole_and_one_of_its_addresses_cannot() -> None:

    world = SupplierWorld(listing(f'{{descriptor: "{DESCRIPTOR}", first: 0, last: 149}}'))
    last = str(
        script_to_address(descriptor_scripts(DESCRIPTOR, 149, 149, Network.REGTEST)[0], Network.REGTEST)
    )
    shown = world.seen_by("ann", world.disallow("ann", last))
    assert ({node.why for node in shown.nodes}, shown.is_enough) == ({"cannot-edit"}, False)
    world.disallow("ann", DESCRIPTOR)
    assert not world.listing(last)


def test_an_owner_cannot_remove_one_address_of_a_descriptor_either() -> None:
    world = SupplierWorld(listing(f'{{descriptor: "{DESCRIPTOR}", first: 0, last: 1}}'))
    first = str(script_to_address(descriptor_scripts(DESCRIPTOR, 0, 0, Network.REGTEST)[0], Network.REGTEST))
    assert world.ends(world.disallow("node0", first), "node0") == {("not-taken", "cannot-edit")}
    assert world.listing(first) == world.everyone


def test_another_spelling_of_a_descriptor_removes_no_more_addresses_than_it_stands_for() -> None:
    world = SupplierWorld(listing(f'{{descriptor: "{DESCRIPTOR}", first: 0, last: 149}}'))
    before = digests(world)
    with_origin = with_checksum(DESCRIPTOR.partition("#")[0].replace("(", "([01020304/0]"))
    assert world.ends(world.disallow("ann", with_origin)) == {("not-taken", "cannot-edit")}
    assert digests(world) == before


def test_a_removal_becomes_no_change_if_a_tier_would_still_name_the_payee() -> None:
    policy = listing(ACME).replace("    then: approve\n", "    then: ask\n", 1)
    policy = policy.replace("lists:\n", f"lists:\n  vault: [{ACME}]\n")
    policy = with_tier("{name: petty, when: {pays_only: anyone, sent_up_to: 1btc}, then: approve}", policy)
    policy = with_tier("{name: to-vault, when: {pays_only: [vault]}, then: ask}", policy)
    world = SupplierWorld(policy + "rescue: {to: vault, fee: 20_000sat}\n")
    assert world.ends(world.disallow("node0"), "node0") == {("not-taken", "cannot-edit")}
    assert not world.node("node0").policies.own.pending


def test_a_removal_revokes_the_grants_to_the_payee() -> None:
    world = SupplierWorld(listing(ACME))
    now_ms = world.now.wall_ms
    for to in (ACME, OTHER):
        script = address_to_script(to, Network.REGTEST)
        body = GrantBody(
            world.wallet.wallet_id, script, 10_000, now_ms + DAY_MS, 1, "", now_ms, world.entropy()
        )
        world.answer("node0", GrantGiven(*sign_grant(body, world.seats["node0"].identity.sign)))
    world.disallow()
    [left] = world.node("node0").judge.grants.all
    assert left.grant.script == address_to_script(OTHER, Network.REGTEST)


def test_a_removal_reaches_a_wallet_s_own_policy_too() -> None:
    world = SupplierWorld(listing(ACME, OTHER))
    world.propose_policy("node0", listing(ACME), world.wallet.wallet_id)
    world.disallow()
    profiles = world.node("node0").policies.profiles
    assert [len(profiles.profile_for(place).listed_scripts) for place in profiles.kept] == [1, 0]


@pytest.mark.parametrize("later_ms", [HOUR_MS, 100 * DAY_MS])
def test_a_node_that_is_restored_with_its_saved_policy_removes_the_payee_again(
    tmp_path, later_ms: int
) -> None:
    world = SeededCompany()
    world.add()
    saved = world.text("node2")
    world.disallow()
    world.wait(later_ms)
    world.recover("node2", tmp_path, saved)
    assert not world.listing()
    assert not [finding for finding in blamed(audit_of(world)) if "payee" in finding[1]]
    assert shown_at_node(world.node("node2"), world.now.wall_ms) == []


def test_a_restored_node_obeys_a_lifted_removal_and_names_the_proposal_that_mends_it(tmp_path) -> None:
    world = SeededCompany()
    world.add()
    world.disallow()
    world.add()
    world.recover("node2", tmp_path, world.text("node2"))
    assert world.listing() == {"node0", "node1"}
    [advice] = world.lifted("node2")
    assert (f"assent policy allow {ACME}" in advice, world.lifted("node0")) == (True, [])
    world.add()
    assert (world.listing(), world.lifted("node2")) == (set(world.node_names), [])


def warnings_of_payment(world) -> list[list[str]]:
    """Request a payment to the supplier, and return the kinds of warnings for a node's owner and for a treasurer."""
    psbt = payment(world.wallet, script=address_to_script(ACME, Network.REGTEST), label=world.entropy().hex())
    request_id = world.request(world.wallet, psbt).subject.request_id
    world.settle()
    node, wall_ms = world.node("node0"), world.now.wall_ms
    [ticket] = (it for it in node.signing.tickets.live() if it.request_id == request_id)
    world.look_up("ben")
    ben = world.person("ben")
    world.perform("ben", ben.look({request_id}, world.now, world.entropy()))
    world.settle()
    at_approver = precedents_at_approver(ben, ben.views[request_id], Answered(world.key("ben")), wall_ms)
    return [warning_kinds(lines) for lines in (precedents_at_node(node, ticket, wall_ms), at_approver)]


def test_later_approvals_show_the_address_as_removed_until_it_is_added_again() -> None:
    world = SupplierWorld(listing(ACME))
    world.disallow("ann")
    world.restart("node0")
    world.settle(11_000)
    assert warnings_of_payment(world) == [["removed"], ["removed"]]
    addition = world.propose_payee("cara")
    assert warning_kinds(world.seen_by("ben", addition).warnings) == ["removed"]
    world.reply(addition, "ben")
    world.wait(COOLDOWN_MS)
    view = world.request(world.wallet, payment(world.wallet, script=address_to_script(ACME, Network.REGTEST)))
    assert world.node("node0").policies.payees.removed_among(view.subject) is None


@pytest.mark.parametrize("first", ["ivy", "node0"])
def test_a_treasurer_ends_an_addition_although_another_party_disallowed_first(first):
    world = SupplierWorld()
    addition = world.propose_payee("ann")
    world.reply(addition, "ben")
    world.disallow(first)
    shown = world.seen_by("cara", world.disallow("cara"))
    assert (shown.unconfirmed, shown.is_enough) == ([], True)
    world.wait(COOLDOWN_MS)
    assert world.listing() == set()


def test_a_second_removal_cancels_a_waiting_change():
    world = SupplierWorld()
    world.disallow("ivy")
    world.propose_policy("node0", listing(ACME))
    [pending] = world.node("node0").policies.own.pending.values()
    world.settle()
    for name in ("ann", "ben"):
        world.answer_change(name, pending.terms.id, True)
    world.disallow("cara")
    world.wait(COOLDOWN_MS)
    assert world.listing() == set()


def test_a_second_removal_revokes_a_grant():
    world = SupplierWorld()
    world.disallow("ivy")
    world.wait(HOUR_MS)
    now = world.now.wall_ms
    body = GrantBody(
        world.wallet.wallet_id,
        address_to_script(ACME, Network.REGTEST),
        10_000,
        now + DAY_MS,
        1,
        "",
        now,
        world.entropy(),
    )
    world.answer("node0", GrantGiven(*sign_grant(body, world.seats["node0"].identity.sign)))
    assert world.node("node0").judge.grants.all
    world.wait(HOUR_MS)
    world.disallow("cara")
    assert not world.node("node0").judge.grants.all


def test_a_waiting_descriptor_does_not_bring_a_removed_address_back():
    one = str(script_to_address(descriptor_scripts(DESCRIPTOR, 3, 3, Network.REGTEST)[0], Network.REGTEST))
    world = SupplierWorld(listing(one))
    world.reply(world.propose_payee("ann", DESCRIPTOR, "acme"), "ben")
    world.disallow("cara", one)
    assert not world.listing(one)
    world.wait(COOLDOWN_MS)
    assert not world.listing(one)


def test_one_node_does_not_choose_what_a_name_removes():
    world = SupplierWorld()
    world.add()
    lie = PayeeName(tuple(address(n) for n in range(50, 58)), "acme", True)
    world.stop("node2")
    world.push([world.signed("node2", StatementKind.PAYEE_NAME, bytes(32), lie)], to=("node0",))
    world.settle(11_000)
    cara = world.fetch("cara")
    found = find_payee("acme", NO_WALLET, cara.payees.book, cara.known_wallets, world.now.wall_ms)
    assert found.addresses == [ACME]


def test_an_addition_for_another_wallet_does_not_stop_a_removal():
    world = SupplierWorld(listing(ACME))
    first, second = world.wallet.wallet_id, world.make_wallet(1, "second").wallet_id
    for node in world.node_names:
        world.propose_policy(node, listing(ACME), first)
        world.propose_policy(node, listing(), second)
    world.reply(world.propose_payee("ann", wallet_id=second), "ben")
    world.wait(COOLDOWN_MS)
    key = world.disallow("cara", wallet_id=first)
    assert not world.node("node0").policies.profiles.profile_for(first).listed_scripts, world.ends(key)


def test_two_nodes_reports_do_not_get_round_a_suspension():
    world = SupplierWorld(listing(ACME))
    world.suspend("ann", "node2")
    world.stop("node2")
    world.disallow("ann")
    world.wait(100 * DAY_MS)
    world.restart("node2")
    world.settle(11_000)
    assert world.listing() == {"node2"}


def test_a_removal_that_cannot_end_a_waiting_addition_is_not_confirmed():
    world = SupplierWorld()
    world.reply(world.propose_payee("ann"), "ben")
    removal = world.disallow("ivy")
    assert world.ends(removal) == {("pending", "needs-party")}
    assert world.seen_by("cara", removal).is_asked
    world.reply(removal, "cara")
    world.wait(COOLDOWN_MS)
    assert (world.ends(removal), world.listing()) == ({("in-force", "unchanged")}, set())


def test_nobody_is_asked_for_a_removed_payee_on_behalf_of_a_node_that_is_off():
    world = SupplierWorld()
    addition = world.propose_payee("cara")
    world.stop("node2")
    world.disallow("ben")
    assert not world.seen_by("ann", addition).is_asked


def test_restored_node_drops_the_address_that_was_not_added_again(tmp_path):
    world = SeededCompany()
    world.add()
    world.add(OTHER, "other")
    saved = world.text("node2")
    world.disallow("ann", ACME, OTHER)
    world.add()
    world.recover("node2", tmp_path, saved)
    world.wait(HOUR_MS)
    assert not world.listing(OTHER)


def test_node_that_was_off_drops_the_address_that_was_not_added_again():
    world = SupplierWorld(listing(ACME, OTHER))
    world.stop("node2")
    world.disallow("ann", ACME, OTHER)
    world.add()
    world.wait(31 * DAY_MS)
    world.restart("node2")
    world.settle(11_000)
    assert not world.listing(OTHER)


def test_warning_stays_for_the_address_that_was_not_added_again():
    world = SupplierWorld(listing(ACME, OTHER))
    world.disallow("ann", ACME, OTHER)
    world.add()
    view = world.request(
        world.wallet, payment(world.wallet, script=address_to_script(OTHER, Network.REGTEST))
    )
    assert world.node("node0").policies.payees.removed_among(view.subject) is not None


def test_warning_ends_for_the_one_address_of_a_removal_that_was_added_again():
    world = SupplierWorld(listing(ACME, OTHER))
    world.disallow("ann", ACME, OTHER)
    world.add()
    view = world.request(world.wallet, payment(world.wallet, script=address_to_script(ACME, Network.REGTEST)))
    assert world.node("node0").policies.payees.removed_among(view.subject) is None


def test_a_removal_after_one_that_waits_revokes_a_grant():
    world = SupplierWorld(listing(ACME))
    world.disallow("ivy")
    world.wait(HOUR_MS)
    now = world.now.wall_ms
    script = address_to_script(ACME, Network.REGTEST)
    body = GrantBody(world.wallet.wallet_id, script, 10_000, now + DAY_MS, 1, "", now, world.entropy())
    world.answer("node0", GrantGiven(*sign_grant(body, world.seats["node0"].identity.sign)))
    world.wait(HOUR_MS)
    assert world.ends(world.disallow("cara")) == {("in-force", "none")}
    assert not world.node("node0").judge.grants.all


def test_a_removal_after_one_that_waits_ends_a_waiting_descriptor():
    one = str(script_to_address(descriptor_scripts(DESCRIPTOR, 3, 3, Network.REGTEST)[0], Network.REGTEST))
    world = SupplierWorld(listing(one))
    world.disallow("ivy", one)
    world.wait(HOUR_MS)
    world.reply(world.propose_payee("ann", DESCRIPTOR, "acme"), "ben")
    assert world.ends(world.disallow("cara", one)) == {("in-force", "none")}
    world.wait(COOLDOWN_MS)
    assert not world.listing(one)


def test_two_nodes_reports_do_not_get_round_a_node_s_own_rule():
    world = SupplierWorld(listing(ACME))
    world.propose_policy(
        "node2", listing(ACME).replace("{people: {treasurer: 2}, cooldown", "{people: {board: 1}, cooldown")
    )
    [pending] = world.node("node2").policies.own.pending.values()
    world.settle()
    for name in ("ann", "ben"):
        world.answer_change(name, pending.terms.id, True)
    world.wait(COOLDOWN_MS)
    key = world.disallow("ann")
    assert world.ends(key, "node2") == {("pending", "needs-party")}
    world.wait(100 * DAY_MS)
    assert world.listing() == {"node2"}


def test_missed_removal_holds_if_an_unsuspended_treasurer_backs_it():
    world = SupplierWorld(listing(ACME))
    world.suspend("ann", "node2")
    world.stop("node2")
    _, dossier = world.made_up_removal("ann", "ben", "cara")
    world.push(dossier, to=("node0", "node1"))
    world.wait(31 * DAY_MS)
    world.restart("node2")
    world.settle(11_000)
    assert not world.listing()


def test_checking_again_does_not_crowd_out_another_removal():
    world = SupplierWorld(
        listing(ACME, OTHER, policy=COMPANY.replace(RULE, "change: {people: {treasurer: 2}, cooldown: 48h}"))
    )
    for _ in range(8):
        world.disallow("ann")
    assert world.ends(world.disallow("ann", OTHER)) == {("pending", "owner-only")}


def test_a_backed_removal_of_a_suspended_proposer_ends_the_addition():
    world = SupplierWorld()
    world.reply(world.propose_payee("cara"), "ben")
    world.suspend("ann", "node1", "node2")
    world.stop("node0")
    removal = world.disallow("ann")
    world.reply(removal, "ben")
    world.restart("node0")
    world.settle(11_000)
    world.wait(COOLDOWN_MS)
    assert not world.listing()


def test_a_node_that_was_off_asks_its_owner_about_a_removal_that_it_cannot_follow():
    world = SupplierWorld(listing(ACME))
    world.stop("node2")
    world.reply(removal := world.disallow("node0"), "node1")
    world.wait(31 * DAY_MS)
    world.restart("node2")
    world.settle(11_000)
    assert world.listing() == {"node2"}
    assert world.asked("node2") == [removal]


def test_repeats_of_a_removal_block_no_proposal():
    world = SupplierWorld(listing(ACME))
    person = world.fetch("ann")
    for _ in range(260):
        world.perform("ann", person.propose_to_all(Draft(Action.REMOVE, (ACME,)), world.now, world.entropy()))
    world.settle(30_000)
    assert not world.listing()
    assert world.ends(world.add()) == {("in-force", "none")}


@pytest.mark.parametrize(("witnesses", "is_removed"), [(("node0",), False), (("node0", "node1"), True)])
def test_the_removal_of_an_author_who_has_left_needs_two_nodes_reports(witnesses, is_removed):
    world = SupplierWorld(listing(ACME))
    key, removal = world.made_up_removal("ben")
    reports = [world.signed(node, StatementKind.REPORT, key, PayeeReport("in-force")) for node in witnesses]
    world.vote(world.propose_members("ann", world.edits(removed=["ben"])), "cara", *world.node_names)
    world.wait(COOLDOWN_MS)
    assert world.epochs() == {2}
    world.stop("coord")
    world.push(removal, to=("node2",))
    assert world.ends(key, "node2") == {("not-taken", "proposer")}
    world.push(reports, to=("node2",))
    assert ("node2" not in world.listing()) is is_removed


def test_a_flood_of_removals_that_wait_asks_an_owner_about_a_few_and_loses_none():
    payees = [address(number) for number in range(100, 140)]
    world = SupplierWorld(listing(*payees))
    made = [world.made_up_removal("ivy", addresses=(to,)) for to in payees]
    world.push(*(statements for _, statements in made))
    assert len(world.asked("node1")) == MAX_OPEN
    world.reply(made[-1][0], "ben")
    assert (world.listing(payees[-1]), world.listing(payees[0])) == (set(), world.everyone)
    world.suspend("ivy", "node1")
    world.settle(11_000)
    assert world.node("node1").policies.payees.pending() == []
