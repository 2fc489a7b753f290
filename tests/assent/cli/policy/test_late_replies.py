"""The inbox of a company whose spare is off says when a reply is too late or unwanted, and what is still missing."""

import json
import shutil
import subprocess
import time
from types import SimpleNamespace

import pytest
from handset.standin import PAGE
from msgspec import to_builtins
from worlds.suppliers import ACME, COMPANY, COOLDOWN_MS, DAY_MS, OTHER, SupplierWorld

from assent._client.approver import payees
from assent._client.backend.advice import explain_fault
from assent._client.members.news import member_news
from assent._device.inbox.found import Found
from assent._device.policies.reviewing import require_consent_wanted
from assent.cli.entry_rows import payee_entry
from assent.cli.inbox import node as node_inbox
from assent.cli.inbox.reply import Reply
from assent.cli.member.screens import change_text
from assent.cli.policy.shown import after_consent, change_shown
from cluster.admin.control.pending import DecisionResult
from cluster.admin.dates import local_date
from cluster.admin.members.member_views import members_shown
from cluster.admin.policy.late_replies import why_unnamed
from cluster.admin.policy.payee_views import shown_at_node
from cluster.admin.policy.policies import changes_shown
from cluster.errors import StateError
from cluster.io.storage.datadir import DataDir
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.node.owner_commands import PolicyProposed


@pytest.fixture
def world(monkeypatch):
    world = SupplierWorld()
    world.stop("node2")
    clock = SimpleNamespace(time=lambda: world.now.wall_ms / 1000)
    monkeypatch.setattr("assent.cli.entry_rows.time", clock)
    monkeypatch.setattr(payees, "now", lambda: world.now)
    monkeypatch.setattr(payees, "_OTHERS_S", 0)
    return world


def at_node(world, payee_id, node="node0"):
    return shown_at_node(world.node(node), world.now.wall_ms, payee_id.hex())[0]


def replies(world, who, payee_id, *, consent):
    payee = world.seen_by(who, payee_id)
    connection = SimpleNamespace(
        person=world.fetch(who),
        send=lambda step: world.perform(who, step),
        wait=lambda done, seconds: world.run(done, ms=int(seconds * 1000) + 500),
    )
    payees.require_say(connection, payee, consent=consent)
    return payees.reply_to_payee(connection, payee.id, consent=consent)


def owner_replies(world, monkeypatch, payee_id, node, *, approves):
    def refuse(_):
        world.reply(payee_id, node, yes=False)
        return DecisionResult(False, at_node(world, payee_id, node))

    found = Found(at_node(world, payee_id, node), payee_id.hex())
    monkeypatch.setattr(node_inbox, "Node", lambda _: SimpleNamespace(refuse=refuse))
    monkeypatch.setattr(node_inbox, "find_at_node", lambda *_: found)
    node_inbox.answer(SimpleNamespace(locate=lambda: None), Reply(found.id, approves))


def why(world, name="ACME"):
    book = world.node("node0").policies.payees.book
    charter = world.node("node0").keygen.wallets[world.wallet.wallet_id].charter
    return why_unnamed(book, name, charter, world.roster, world.now.wall_ms)


def test_refusing_an_added_payee_fails_but_still_stops_it_where_it_can(world, monkeypatch):
    payee_id = world.add()
    with pytest.raises(StateError, match="already in force, so no reply"):
        replies(world, "cara", payee_id, consent=True)
    with pytest.raises(StateError, match="already in force, so no reply"):
        owner_replies(world, monkeypatch, payee_id, "node0", approves=True)
    with pytest.raises(StateError, match=r"too late: .* at node0, node1; to remove it"):
        owner_replies(world, monkeypatch, payee_id, "node0", approves=False)
    with pytest.raises(
        StateError, match=rf"at node0, node1, and .* only at node2; .*policy disallow {ACME}"
    ) as raised:
        replies(world, "ben", payee_id, consent=False)
    assert raised.value.code == "reply-too-late"
    world.run(ms=1_000)
    with pytest.raises(StateError, match="too late"):
        replies(world, "ben", payee_id, consent=False)
    world.restart("node2")
    world.wait(COOLDOWN_MS)
    assert world.listing() == {"node0", "node1"}


def test_an_owner_who_stops_a_payee_here_is_told_that_others_have_it(world, monkeypatch):
    payee_id = world.add()
    world.restart("node2")
    world.wait(60_000)
    assert "too late to stop it at node0, node1" in payee_entry(at_node(world, payee_id, "node2"))
    with pytest.raises(StateError, match=r"too late: .* only at node2"):
        owner_replies(world, monkeypatch, payee_id, "node2", approves=False)
    assert at_node(world, payee_id, "node2").state == "cancelled"


def test_a_waiting_payee_has_local_dates_that_lie_ahead_and_its_name_says_what_is_missing(world, monkeypatch):
    payee_id = world.propose_payee()
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "EAST-9")
        time.tzset()
        payee, seen, said = at_node(world, payee_id), world.seen_by("ann", payee_id), why(world)
        due, entry = local_date(payee.takes_effect_at_ms), payee_entry(payee)
    time.tzset()
    assert f"takes effect on {due}" in entry and entry.endswith(f", by {due}")
    assert "UTC" not in entry + str(seen.lines)
    assert said.endswith(
        f"{payee.id[:16]} still waits for the consent of ben or cara, and for its cooldown, until {due}"
    )
    assert why(world, "nobody") == ""
    with pytest.raises(StateError, match="takes no consent from you"):
        replies(world, "ivy", payee_id, consent=True)

    world.wait(COOLDOWN_MS)
    assert payee_entry(at_node(world, payee_id)).endswith(
        "now, since it takes effect as soon as no consent is missing"
    )
    assert why(world).endswith("the consent of ben or cara")

    world.wait(29 * DAY_MS)
    assert "has expired; propose it again" in why(world)
    for consent in (True, False):
        with pytest.raises(StateError, match="has expired"):
            replies(world, "ann", payee_id, consent=consent)


def test_repeating_a_consent_to_a_cancelled_payee_fails(world):
    payee_id = world.propose_payee()
    world.reply(payee_id, "cara", yes=False)
    with pytest.raises(StateError, match="was cancelled"):
        replies(world, "ann", payee_id, consent=True)
    assert "was cancelled" in why(world)


def test_a_policy_change_says_who_has_consented_and_asks_nobody_without_a_say(world):
    world.answer(
        "node0", PolicyProposed(COMPANY.replace("    - own\n", f"    - own\n    - {ACME}\n", 1), NO_WALLET)
    )
    world.run(ms=7_000)
    [change] = changes_shown(world.node("node1"), 0)
    assert "agreed so far: node0" in change_shown(change)
    assert "you have consented" in after_consent(change) and "you have consented" not in change_shown(change)
    with pytest.raises(StateError, match="the policy of node0 does not ask for your consent") as raised:
        require_consent_wanted(change)
    assert raised.value.code == "command-not-applicable"
    world.wait(COOLDOWN_MS)
    assert "at the earliest" not in change_shown(changes_shown(world.node("node1"), 0)[0])


@pytest.mark.parametrize(("spares", "is_advised"), [((), True), (("node2",), False)])
def test_a_treasurer_who_proposes_a_change_of_members_is_told_of_the_spare_option(world, spares, is_advised):
    world.look_up("ann")
    world.propose_members("ann", world.edits(removed=["cara"], spares=spares))
    world.look_up("ann")
    [change] = members_shown(world.roster_store("ann"), wall_ms=world.now.wall_ms).changes
    assert ("propose it again with `--spare node2`" in change_text(change)) == is_advised


@pytest.mark.parametrize("proposer", ["ann", "node0"])
def test_a_change_without_a_delay_gets_no_advice_about_the_spare(world, proposer):
    standby = world.newcomer("standby", "coordinator")
    world.look_up("ann")
    world.propose_members(proposer, world.edits(standby))
    world.look_up("ann")
    [change] = members_shown(world.roster_store(proposer), wall_ms=world.now.wall_ms).changes
    assert (change.own, change.may_be_spares) == (True, ())
    assert "delay is long" not in change_text(change)


def test_the_inbox_notes_no_change_that_it_asks_about_in_any_words(world, monkeypatch):
    world.propose_members("node0", world.edits(removed=["cara"]))
    shown, notes = members_shown(world.roster_store("node1"), wall_ms=world.now.wall_ms), []
    news = [it._replace(text="in other words") for it in member_news(shown) if it.change_id]
    inbox = SimpleNamespace(member_changes=shown.changes, members=shown)
    monkeypatch.setattr(node_inbox, "member_news", lambda _: news)
    monkeypatch.setattr(node_inbox, "inbox_at_node", lambda _: inbox)
    for name in ("Node", "print_inbox"):
        monkeypatch.setattr(node_inbox, name, lambda *_: None)
    output = SimpleNamespace(talk=lambda text, level: notes.append(text))
    node_inbox.show(SimpleNamespace(output=output, locate=str))
    assert (len(news), notes) == (1, [])


@pytest.mark.skipif(not shutil.which("node"), reason="NO TEST OF THE WORDS: node is not installed")
def test_the_page_says_where_a_refusal_is_too_late(world):
    added, waiting = world.add(), world.propose_payee(to=OTHER, name="bolt")
    shown = json.dumps([to_builtins(world.seen_by("ben", it)) for it in (added, waiting)])
    module = json.dumps((PAGE / "views/rules/payee-proposal.mjs").as_uri())
    script = f"""
        const inert = {{ setAttribute() {{}}, addEventListener() {{}} }};
        const made = () => ({{ ...inert, all: [], append(...all) {{ this.all.push(...all); }} }});
        globalThis.document = {{ createElement: made, createElementNS: made }};
        const text = (node) => node.all?.map(text).join("") ?? (node || "");
        const app = {{ state: {{ role: "person" }} }};
        import({module}).then((page) => console.log(JSON.stringify(
            {shown}.map((matter) => text(page.payeeProposal(app, matter, () => {{}}).body[0])))));
    """
    late, early = json.loads(subprocess.run(["node", "-e", script], capture_output=True, check=True).stdout)
    assert "too late" in late and "node1" in late and "node2" not in late and not early


def test_a_node_without_a_chain_backend_says_what_it_lacks(tmp_path, monkeypatch):
    monkeypatch.setattr("assent._client.client_device.client_device", lambda _: "home")
    config = SimpleNamespace(role="node", network="regtest", chain=())
    assert "has no chain backend" in explain_fault(DataDir(tmp_path, "regtest"), config, None)
