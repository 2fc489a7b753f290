"""A proposed payee and the addresses of a policy change on a phone, with a real node in a simulated world."""

from handset.viewer import SOLO
from worlds.suppliers import ACME, address

from cluster.io.settings.named_amounts import typed_parts
from cluster.io.settings.payee_files import with_payee_lists
from cluster.protocol.board.payee_drafts import Draft
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.amount_changes import WalletShape
from cluster.protocol.requests.changes.payee_proposals import Action
from cluster.signer.node.owner_commands import Freeze, PolicyProposed
from taproot import Network


def listing(*entries):
    lines = "".join(f"    - {entry}\n" for entry in ("own", *entries))
    policy = SOLO.replace("change: {cooldown", "change: {nodes: [role1], cooldown")
    return policy.replace("    - own\n", lines, 1)


def proposes(at, text, **more):
    proposal = PolicyProposed(text, NO_WALLET, **more)
    at.worker.goes_on(lambda: (at.world.answer("home", proposal), at.world.run(ms=2_000)))
    at.phone.press("home wants looser rules")
    at.phone.sees("home wants looser rules")


def addresses(phone):
    return phone.run("[...document.querySelectorAll('main .address')].map((one) => one.textContent)")


def test_a_payee_is_shown_in_full_and_approved(handler, looked):
    at = handler(listing())
    world, node = at.world, at.world.node("home")
    payees = node.policies.payee_gate.opened()

    def propose():
        act = lambda turn: payees.propose(Draft(Action.ADD, (ACME,), "Acme & Sons", NO_WALLET), turn)  # noqa: E731
        world.perform("home", node.visited(act, world.now, world.entropy()))
        world.run(ms=6_000)

    at.worker.goes_on(propose)
    at.phone.reads("home proposes a payee")
    looked(at.phone, "payee-banner")
    at.phone.press("home proposes a payee")
    at.phone.reads("The proposer calls it “Acme & Sons”")
    assert addresses(at.phone) == [ACME] and "the owner of phone" in at.phone.text
    looked(at.phone, "payee-proposed")
    at.phone.press("Approve")
    at.phone.reads("Done")
    at.phone.idle()
    [dossier] = payees.dossiers.values()
    assert dossier.replies[world.seats["phone"].identity.public]


def test_a_change_lists_added_and_removed_addresses_however_many(handler, looked):
    at = handler(listing(address(9)))
    proposes(at, listing(f"{ACME}  # Acme"))
    assert addresses(at.phone) == [ACME, address(9)]
    assert "Removed" in at.phone.text and "calls it “Acme”" in at.phone.text
    looked(at.phone, "change-addresses")
    at.phone.press("Stop this change")
    at.phone.sees("You stopped the change")
    at.phone.press("Done")
    many = [address(number) for number in range(10, 710)]
    proposes(at, listing(address(9), *many))
    assert sorted(addresses(at.phone)) == sorted(many)
    at.phone.press("Approve")
    at.phone.at("home")
    assert (
        at.world.seats["phone"].identity.public
        in at.world.node("home").policies.own.pending[NO_WALLET].agreed
    )


def test_a_change_is_approved_only_once_each_of_its_payee_files_is_shown(handler, looked, tmp_path):
    at, files = handler(listing()), {"staff.csv": [ACME, address(8)], "firms.csv": [address(9)]}
    for name, rows in {
        **files,
        "firms.csv": [*files["firms.csv"], f"#1 Plumbing,{address(7)}"],
        "other.csv": [ACME],
        "typo.csv": [ACME, ACME[:-1]],
        "big.csv": [ACME] * 30_000,
    }.items():
        (tmp_path / name).write_text("\n".join(rows))
    text, payees = with_payee_lists(listing(*(f"file:{name}" for name in files)), tmp_path, Network.REGTEST)
    proposes(at, text, payees=payees)
    for name, answer in (
        ("other.csv", "not the proposed file"),
        ("typo.csv", "line 2"),
        ("big.csv", "At most 1 MiB"),
        ("staff.csv", "the payee file “firms.csv”"),
        ("firms.csv", "matches the proposal"),
    ):
        assert at.phone.run(
            "[...document.querySelectorAll('.acts button')].map((one) => one.textContent)"
        ) == ["Stop this change"]
        at.phone.choose("Payee file", tmp_path / name)
        at.phone.press("Show its addresses")
        at.phone.reads(answer)
        at.phone.idle()
        looked(at.phone, f"change-file-{name}")
    assert set(addresses(at.phone)) == {ACME, address(8), address(9)}
    assert f"line 2 leaves out {address(7)}" in at.phone.text
    assert "not available" not in at.phone.text
    at.phone.press("Approve")
    at.phone.at("home")
    assert (
        at.world.seats["phone"].identity.public
        in at.world.node("home").policies.own.pending[NO_WALLET].agreed
    )


def test_an_approver_reads_that_her_cancellation_is_unconfirmed(handler, monkeypatch):
    at = handler(listing())
    change = {
        "kind": "policy-change",
        "id": "ab" * 32,
        "node": "home",
        "state": "cancelled",
        "is_undelivered": True,
    }
    ask, more = at.worker.ask, {"policy_changes": [change], "found": [change]}
    monkeypatch.setattr(at.worker, "ask", lambda request, **how: ask(request, **how) | more)
    at.phone.reload()
    at.phone.reads("You stopped the change, but home has not confirmed")
    at.phone.press("home wants looser rules")
    at.phone.sees("You stopped the change")


def test_an_owner_removes_a_payee_and_sees_who_has_not_confirmed(handler, looked):
    at = handler(listing(f"{ACME}  # Acme"))
    phone = at.phone
    at.worker.acts["payees"] = lambda **_: {"payees": [{"to": ACME, "name": "", "last_ms": 0}]}
    at.worker.goes_on(lambda: at.world.stop("offline"))
    phone.press("Settings")
    phone.press("Remove a payee")
    phone.type("Name or address", "Nobody")
    phone.press("Continue")
    phone.reads("No payee is known by this name")
    looked(phone, "remove-payee")
    phone.press(f"Remove {ACME}")
    phone.sees("Remove this payee?")
    assert addresses(phone) == [ACME]
    looked(phone, "check-removal")
    phone.press("Remove from all devices")
    phone.reads("It may still be listed on “offline”. Every payment needs")
    looked(phone, "removal-unconfirmed")
    for name in ("home", "phone"):
        assert ACME not in at.world.node(name).policies.profiles.kept[NO_WALLET].text


def test_the_limits_form_proposes_its_amounts_to_all_devices(handler, looked):
    at = handler()
    phone = at.phone
    for step in ("Settings", "Limits", "Change limits"):
        phone.press(step)
    phone.type("Largest payment", "600000")
    phone.press("Review the change")
    phone.sees("Propose these amounts?")
    phone.reads("the total is only")
    looked(phone, "review-amounts")
    phone.press("Propose to all devices")
    phone.sees("phone proposes other amounts")
    phone.reads("Stop this change")
    assert "Raised from 200 000 sat to 600 000 sat" in " ".join(phone.text.split())
    looked(phone, "amounts-proposed")
    [dossier] = at.world.node("home").policies.payees.dossiers.values()
    [part] = dossier.parts
    assert [row.new for row in part.rows if row.new] == ["600000"]


def test_a_payee_that_is_added_already_leads_to_its_removal(handler, looked):
    at = handler(listing().replace("nodes: [role1], ", ""))
    world, node = at.world, at.world.node("home")
    payees = node.policies.payee_gate.opened()

    def add():
        act = lambda turn: payees.propose(Draft(Action.ADD, (ACME,), "Acme", NO_WALLET), turn)  # noqa: E731
        world.perform("home", node.visited(act, world.now, world.entropy()))
        world.run(ms=6_000)
        world.wait(49 * 3_600_000)

    at.worker.goes_on(add)
    [proposal_id] = payees.dossiers
    at.opens("proposal", id=proposal_id.hex())
    at.phone.reads("It is too late to refuse it")
    looked(at.phone, "payee-too-late")
    at.phone.press("Remove this payee")
    at.phone.sees("Remove this payee?")
    assert addresses(at.phone) == [ACME] and "Acme" in at.phone.text


def test_a_lower_limit_stays_in_view_until_the_other_devices_have_it(handler, looked):
    at = handler()
    phone = at.phone
    at.worker.goes_on(lambda: at.world.stop("offline"))
    reviews_a_lower_limit(phone)
    phone.press("Propose to all devices")
    phone.sees("phone proposes other amounts")
    phone.press("Done")
    for view, steps in (("home", ()), ("limits", ("Settings", "Limits"))):
        for step in steps:
            phone.press(step)
        phone.at(view)
        for text in ("are in force on “phone”", "It still waits on “home”", "Not confirmed by “offline”"):
            phone.reads(text)
        assert "Lowered from" in phone.text and "must consent" not in phone.text
        looked(phone, f"lowered-{view}")


def test_a_frozen_wallets_banner_names_the_devices_that_have_not_confirmed(handler, looked):
    at = handler()

    def freeze():
        at.world.stop("offline")
        at.world.answer("phone", Freeze(at.wallet.wallet_id, 3_600_000))
        at.world.run(ms=6_000)

    at.worker.goes_on(freeze)
    at.phone.reads("“savings” is frozen")
    at.phone.reads("The freeze is not confirmed by “offline”.")
    looked(at.phone, "frozen-unconfirmed")


def test_a_freeze_of_only_this_device_awaits_no_confirmation(handler):
    at = handler()
    at.opens("safety")
    at.phone.press("Freeze on this device")
    at.phone.reads("Unfreeze this device")
    at.opens("home")
    at.phone.reads("The other devices can still send payments")
    assert "not confirmed" not in at.phone.text


def reviews_a_lower_limit(phone):
    for step in ("Settings", "Limits", "Change limits"):
        phone.press(step)
    phone.type("Largest payment", "50000")
    phone.press("Review the change")
    phone.sees("Propose these amounts?")


def propose_on_the_phone(at, draft):
    world, node = at.world, at.world.node("phone")

    def propose(turn):
        node.policies.payee_gate.opened().propose(draft, turn)

    at.worker.goes_on(lambda: world.perform("phone", node.visited(propose, world.now, world.entropy())))
    at.worker.goes_on(lambda: world.run(ms=6_000))


def waits_on_the_phone(at):
    propose_on_the_phone(at, Draft(Action.ADD, (ACME,), "Acme", NO_WALLET))
    at.phone.reads("phone proposes a payee")


def test_a_waiting_payee_outlasts_a_lower_limit_for_all_devices(handler):
    at = handler()
    waits_on_the_phone(at)
    reviews_a_lower_limit(at.phone)
    at.phone.press("Propose to all devices")
    at.phone.reads("are in force on “phone”")
    at.phone.press("Done")
    at.phone.reads("“Acme”. It still waits on “home”, “phone”")


def test_the_review_of_a_tightening_names_only_the_raise_that_it_ends(handler, looked):
    at = handler()
    waits_on_the_phone(at)
    policy = at.world.node("phone").policies.profiles.kept[NO_WALLET]
    parts = typed_parts(policy.text, policy.base, {"pocket-money": "300_000sat"}, WalletShape(2, 3))
    propose_on_the_phone(at, Draft(Action.AMOUNTS, parts=parts))
    reviews_a_lower_limit(at.phone)
    at.phone.reads("still wait, and this change ends that")
    at.phone.press("Change only this device")
    at.phone.sees("Change this device's rules?")
    at.phone.reads("still wait, and this change ends that")
    assert "Acme" not in at.phone.text
    looked(at.phone, "tightening-ends-raise")


def test_the_review_of_lower_amounts_names_the_change_that_it_ends(handler, looked):
    at = handler()
    higher = PolicyProposed(
        SOLO.partition("\ntests:")[0].replace("to: 200_000sat", "to: 300_000sat"), NO_WALLET
    )
    at.worker.goes_on(lambda: at.world.answer("phone", higher))
    reviews_a_lower_limit(at.phone)
    at.phone.reads("so that change ends")
    looked(at.phone, "lowering-ends-change")


def test_a_lowering_that_asks_the_phone_has_no_deadline(handler, looked):
    at = handler()
    world, node = at.world, at.world.node("home")
    parts = typed_parts(node.policies.profiles.kept[NO_WALLET].text, "", {"pocket-money": "50000sat"})

    def propose(turn):
        node.policies.payee_gate.opened().propose(Draft(Action.AMOUNTS, parts=parts), turn)

    at.worker.goes_on(lambda: world.perform("home", node.visited(propose, world.now, world.entropy())))
    at.worker.goes_on(lambda: world.run(ms=6_000))
    at.phone.reads("Check the lower amounts, and approve or refuse them.")
    at.phone.press("home proposes other amounts")
    at.phone.reads("For that, the owner of")
    looked(at.phone, "lowering-asked")
