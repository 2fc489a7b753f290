"""An approver's terminal shows names beside addresses, the note, the origin, and who has answered."""

import json
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from click.testing import CliRunner
from msgspec.structs import replace
from worlds.air_gapped import Keeper, SafeWorld
from worlds.company import CANCEL, Company
from worlds.homely import AT_NODE, PASS, Home
from worlds.payees import ask as ask_for
from worlds.payees import pay, someone
from worlds.spends import STRANGER
from worlds.treasurers import Connection

from assent.cli.commands import run
from assent.cli.offline.prompts import OwnerPrompts
from assent.cli.people import answer_request
from assent.cli.request_rows import after_rejection, approval_rows
from cluster.admin.control.pending import Approvals
from cluster.admin.signing.answered import Answered
from cluster.admin.signing.request_details import approvals_at_approver, approvals_at_node
from cluster.devices.approver.person_requests import RequestView
from cluster.protocol.requests.notes import write_note
from cluster.protocol.requests.subject import request_number
from cluster.signer.node.owner_commands import Answer
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt, read_spend

POLICY = """\
schema: 1
name: asks
network: regtest
limits:
  fee: {max: 50_000sat, max_share: unlimited}
  amount: {sent: unlimited}
  velocity: unlimited
tiers:
  - {name: any, when: {pays_only: anyone}, then: {ask: {match: true}}}
"""
NEW = "NEW ADDRESS: it is not listed, and no approved payment to it is known"


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    root = tmp_path_factory.mktemp("home")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(root)
        return Home.make(root, POLICY)


@pytest.fixture
def home(made, monkeypatch):
    monkeypatch.chdir(made.datadir.root.parent)
    return made


def two_payees(wallet, seed, other):
    """Return a PSBT that pays STRANGER, this wallet and `other` in that order, and its outputs by script."""
    own = wallet.public.script(WalletPath(0, 5))
    psbt = build_psbt(
        wallet.public,
        coins=[Coin(OutPoint(bytes([seed]) * 32, 0), 90_000, WalletPath(0, 0))],
        payments=[Payment(STRANGER, 10_000), Payment(own, 59_500), Payment(other, 20_000)],
        fee_sats=500,
    )
    return psbt, {output.script_pubkey: output for output in read_spend(psbt, wallet.public).outputs}


def ask(home, note="March", name="Ben", *, raw=None, yes=True):
    """Request a payment in which only a new payee has a name, and answer it on node1. Return its id and the address."""
    other = b"\x00\x14" + home.world.entropy()[:20]
    psbt, outputs = two_payees(home.wallet, len(home.world.seats["client"].disk), other)
    text = raw or write_note(note, "phone")
    view = home.world.request(home.wallet, psbt, text, names={outputs[other].index: name})
    home.world.run(ms=2_000)
    request_id = view.subject.request_id
    home.world.answer("node1", Answer(request_id, yes, request_number(request_id)))
    home.world.run(ms=1_000)
    return request_id.hex(), outputs[other].address


def at_node(home, capsys, *words):
    capsys.readouterr()
    with home.running():
        assert run([*words, *AT_NODE]) == 0
    out, err = capsys.readouterr()
    return json.loads(out) if "--json" in words else err + out


@pytest.mark.parametrize("command", ["pending", "explain", "approve", "refuse"])
def test_each_command_puts_the_name_below_its_address(home, capsys, command):
    request, address = ask(home)
    number = request_number(bytes.fromhex(request))
    words = {"pending": (), "approve": (request, "--number", number, *PASS)}.get(command, (request,))
    shown = at_node(home, capsys, command, *words).partition(request)[2].partition("\n\n")[0]
    assert f"to {address}\n    {NEW}\n    the requester says: payee “Ben” (unverified)\n" in shown
    assert shown.count("payee “") == 1
    assert "the requester says: note “March” (unverified)\n" in shown
    assert "the requester says: entered on “phone” (unverified)\n" in shown
    assert "approved by: node1\n" in shown
    if command != "refuse":
        assert "status: waiting for approval" in shown and "  expires: 20" in shown
        assert "still needed: the owner of node0 or node2 must approve" in shown
        assert f"`assent payments {request[:16]}` show on client" in shown and number not in shown


def test_json_keeps_the_whole_note_and_gains_its_parts(home, capsys):
    request, address = ask(home)
    [pending] = [one for one in at_node(home, capsys, "pending", "--json")["pending"] if one["id"] == request]
    assert pending["note"].startswith("March | ")
    for facts in (pending, at_node(home, capsys, "explain", request, "--json")):
        known = {"is_first": True, "status": "new"}
        [payment] = [payment for payment in facts["payments"] if payment["to"] == address]
        assert payment.items() >= {"amount_sats": 20_000, "unverified_name": "Ben", **known}.items()
        assert facts["requester_says"] == {"note": "March", "origin": "phone"}
        assert facts["approvals"]["missing"] == ["node0", "node2"]
    assert at_node(home, capsys, "refuse", request, "--json")["approvals"]["refused"] == ["node0"]


def test_a_name_cannot_imitate_a_line_of_the_screen(home, capsys):
    request, _ = ask(home, "a\x1b[2J", "Ben” (unverified)" + " " * 60 + "\n  approved by: node1")
    shown = at_node(home, capsys, "explain", request)
    assert 'payee “Ben" (unverified) \\n approved by: node1” (unverified)\n' in shown
    assert "\x1b" not in shown


def test_a_free_note_that_reads_as_a_name_is_still_shown(home, capsys):
    request, _ = ask(home, raw="2026: taxes")
    assert "note “2026: taxes”" in at_node(home, capsys, "explain", request)


def test_a_rejection_says_that_others_can_still_sign(home, capsys):
    request, _ = ask(home)
    assert "others can still sign this payment without you" in at_node(home, capsys, "refuse", request)


def test_a_rejection_that_leaves_no_quorum_says_so(home, capsys):
    request, _ = ask(home, yes=False)
    shown = at_node(home, capsys, "refuse", request)
    assert "refused by: node0, node1" in shown and "too few nodes are left" in shown


def seen_by_node(company):
    node = company.world.node("node0")
    return approvals_at_node(node, node.ticket(company.request_id), company.world.now.wall_ms)


def seen_by(company, name):
    world, person = company.world, company.world.person(name)
    world.perform(name, person.look(None, world.now, world.entropy()))
    world.run(ms=1_000)
    return approvals_at_approver(person, person.views[company.request_id])


def test_nodes_and_approvers_see_who_has_answered_and_not_the_requester():
    company = Company(client_of="tom")
    company.says("ann")
    company.says("tom")
    company.says("eve", yes=False)
    expected = Approvals(["ann"], ["eve"], [], ["node0", "node1", "node2", "bob"], [], 2, True)
    seen = seen_by_node(company)
    assert seen == replace(seen_by(company, "bob"), ends=None) == replace(expected, still=seen.still)
    assert seen.still.text == "1 of 2 treasurers; bob must approve"


def test_people_are_not_listed_among_the_nodes_that_approved():
    approvals = Approvals(["node0", "tom", "wes"], [], [], [], [], 3, True)
    rows = approval_rows(approvals, {"tom", "wes"})
    assert rows == ["  approved by: node0 (it takes 3 nodes)", "  people who approved: tom, wes"]


def test_nobody_is_missing_from_a_signed_request():
    company = Company()
    company.says("ann")
    company.says("bob")
    assert company.signed()
    approvals = seen_by(company, "bob")
    assert {"ann", "bob"} <= set(approvals.approved) and not approvals.missing


@pytest.mark.parametrize(("name", "ends_it"), [("bob", True), ("eve", False)])
def test_an_approver_learns_whether_a_rejection_has_ended_the_request(name, ends_it):
    company = Company(CANCEL)
    company.says(name, yes=False)
    approvals = seen_by(company, name)
    assert name in approvals.refused and (ends_it or approvals.delayed)
    assert ("others can still sign" in after_rejection(approvals)) is not ends_it


def answered_by(company, name, monkeypatch, *, approve):
    """Return the last lines that `assent approve` or `assent refuse` prints on an approver's device."""
    world, call = company.world, Mock()
    monkeypatch.setattr("assent._client.approver.approver.now", lambda: world.now)
    seen_by(company, name)
    connection = Connection(world, name)
    connection.answered, connection.replaced_by = (
        Answered(world.seats[name].identity.public),
        lambda spend: (),
    )
    answer_request(call, connection, connection.person.views[company.request_id], approve=approve)
    return call.output.talk.call_args.args[0]


def test_a_rejection_waits_for_the_verdicts_that_follow_its_receipts(monkeypatch):
    company = Company()
    seen_by(company, "ann")
    view, late = company.world.person("ann").views[company.request_id], []
    receive = RequestView.receive

    def after_the_receipts(self, *status):
        if self is view and view.body is not None:
            late.append(status)
        else:
            receive(self, *status)

    def wait(self, until, timeout_s):
        for status in late if view.acknowledged_nodes() else ():
            receive(view, *status)
        return self.world.run(until, ms=int(timeout_s * 1000))

    monkeypatch.setattr(RequestView, "receive", after_the_receipts)
    monkeypatch.setattr(Connection, "wait", wait)
    assert "too few nodes are left" in answered_by(company, "ann", monkeypatch, approve=False)


def test_the_approval_of_a_refused_request_promises_no_payment(monkeypatch):
    company = Company()
    seen_by(company, "bob")
    company.says("ann", yes=False)
    assert "must be requested again" in answered_by(company, "bob", monkeypatch, approve=True)


@pytest.mark.parametrize("threshold", [2, 3])
def test_the_air_gapped_signer_shows_names_and_what_a_rejection_does(monkeypatch, threshold):
    approves = POLICY.replace("{ask: {match: true}}", "approve")
    world, told = SafeWorld(threshold, policy=approves, safe=approves).with_wallet(), []
    if threshold == 2:
        world.switch_off("node1")
    other = b"\x00\x14" + bytes(range(20))
    psbt, outputs = two_payees(world.wallet, 1, other)
    view = world.request(
        world.wallet, psbt, write_note("March", "phone"), names={outputs[other].index: "Ben"}
    )
    world.run(ms=1_500)

    def prompts(keeper):
        node, premises = keeper.visit.node, keeper.visit.premises
        signer = SimpleNamespace(premises=premises, party=SimpleNamespace(need_roster=lambda: node.roster))
        return OwnerPrompts(SimpleNamespace(talk=lambda text, _: told.append(text), verbose=False), signer)

    monkeypatch.setattr(Keeper, "shown", lambda keeper, *what: prompts(keeper).shown(*what))
    monkeypatch.setattr(Keeper, "confirms", lambda keeper, ticket: prompts(keeper).confirms(ticket))
    with CliRunner().isolation(input="no\n"):
        world.visit(world.export(view))
    shown = "\n".join(told)
    assert (
        f"to {outputs[other].address}\n    {NEW}\n    the requester says: payee “Ben” (unverified)\n" in shown
    )
    assert "note “March”" in shown and "entered on “phone”" in shown
    assert ("no approval in this bundle from: node1" in shown) is (threshold == 2)
    assert ("can still sign" in shown) is (threshold == 2)


@pytest.mark.parametrize("space", [" ", "\u202f"])
def test_the_number_may_be_typed_as_a_phone_shows_it(home, capsys, space):
    request, _ = ask(home)
    number = request_number(bytes.fromhex(request))
    typed = f"{number[:3]}{space}{number[3:]}"
    assert f"approved {request}" in at_node(home, capsys, "approve", request, "--number", typed, *PASS)


def test_a_request_that_was_sent_again_to_last_longer_is_listed_and_found_once(home, capsys):
    psbt, _ = two_payees(home.wallet, 255, b"\x00\x14" + bytes(20))
    views = []
    for note, days in (("rent", 1), ("rent", 7)):
        views.append(home.world.request(home.wallet, psbt, note, life_ms=days * 86_400_000))
        home.world.run(ms=2_000)
    txid, longer = views[1].subject.spend.txid_hex, views[1].subject.request_id.hex()
    inbox = at_node(home, capsys, "pending", "--json")
    assert [one["id"] for one in (*inbox["pending"], *inbox["others"]) if one["txid"] == txid] == [longer]
    assert at_node(home, capsys, "refuse", txid, "--json")["id"] == longer


def test_an_owner_is_not_asked_while_a_needed_node_refuses(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    home = Home.make(tmp_path, POLICY.replace("then:", "quorum: {nodes: 3}, then:"))
    ask(home, yes=False)
    shown = at_node(home, capsys, "pending")
    assert "nothing waits for you" in shown and "\n  no quorum can sign without node1," in shown
    request, _ = ask(home)
    assert f"to take it back, run `assent approve {request[:16]}`" in at_node(home, capsys, "refuse", request)


def test_a_payroll_s_changed_address_is_on_the_first_screen_and_the_rest_can_be_listed(home, capsys):
    world, staff = home.world, [(someone(n), 400_000 + n, f"employee {n:03}") for n in range(200)]
    world.wallet = home.wallet
    pay(world, *staff)
    view = ask_for(world, *staff[:187], (someone("thief"), *staff[187][1:]), *staff[188:])
    request = view.subject.request_id.hex()
    shown = at_node(home, capsys, "explain", request)
    screen = "\n".join(line[at : at + 80] for line in shown.splitlines() for at in range(0, len(line), 80))
    first_screen = "".join(screen.splitlines()[:24])
    assert someone("thief") in first_screen and f"“employee 187” went to {staff[187][0]}" in first_screen
    assert "nothing new for 199 more payees" in shown and "employee 100" not in shown
    last_lines = at_node(home, capsys, "pending").partition(request)[2].partition("\n\n")[0].splitlines()[-4:]
    assert f"CHECK above all: 400_187sat to {someone('thief')}" in "".join(last_lines)
    listed = at_node(home, capsys, "explain", request, "--verbose")
    assert all(to in listed and name in listed for to, _, name in staff)
