"""The commands of docs/guides/enterprise-3-of-5.md lead from nothing to mined payments, in both of its ways."""

from __future__ import annotations

import re
import shlex
import shutil
from contextlib import ExitStack
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from e2e.joined import Devices
from e2e.page_devices import PageDevices, commands_under
from e2e.tour import REPOSITORY
from worlds.ports import free_port
from worlds.waiting import eventually

pytestmark = pytest.mark.patient

PAGE = REPOSITORY / "docs" / "guides" / "enterprise-3-of-5.md"
HOUR_S = 3_600
ID = r"\b([0-9a-f]{64})\b"
WAITS = 5
RESCUE = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"


@pytest.fixture
def stack():
    with ExitStack() as opened:
        yield opened


def starts_the_chain(page):
    chain = page.begins("regtest", "--port", str(free_port()))
    chain.see("In another terminal")
    return chain


def finds_what_waits(page, pattern=""):
    """Run the page's `pending` until it lists something, and take that id for `ID`."""
    line, [name] = page.take("pending")
    found = page.until(line, name, rf"(?s){ID}.*{pattern}.*")
    page.called["ID"] = found[1][:16]
    return found[0]


def treasurer_reads(page, client, absent):
    """Check that ann reads what the client and the nodes show, and return her payees."""
    for command, key in (("balance", "available_sats"), ("history", "history")):
        eventually(lambda: page.facts(command, "ann").get(key) == page.facts(command, client)[key])  # noqa: B023
    for payment in page.facts("payments", "ann")["payments"]:
        verdict = "approves" if payment["status"] == "confirmed" else "refuses"
        assert verdict in page.run(f"explain {payment['id']}", "ann")
    assert page.facts("coins", "ann")["coins"]
    shown = page.facts("policy show", "ann")
    assert shown["missing"] == [{"node": absent, "reason": "no-answer"}]
    for policy in shown["policies"]:
        assert policy.items() - page.facts("policy show", policy["node"]).items() == {
            ("node", policy["node"])
        }
    return page.run("payees", "ann")


def sets_up(page, stack):
    start, nodes, treasurers = page.take("start"), page.take("join"), page.take("join")
    assert (nodes[0], treasurers[0]) == ("join INVITATION", "join INVITATION --treasurer")
    devices = Devices(page.root, (*start[1], *nodes[1]), treasurers[1])
    devices.people = {name: page.owner(name) for name in devices.people}
    stack.callback(lambda: [terminal.kill() for terminal in devices.typed.values()])
    devices.all_the_way(*shlex.split(start[0])[1:])


def changes_the_rules_while_the_spare_is_off(page):
    running, raised = ("home", "office", "branch", "audit"), "sent_up_to: 100_000_000sat"
    proposed = page.types("policy amounts", WAITS)["home"]
    page.called["ID"] = re.search(r"assent approve ([0-9a-f]{16})", proposed)[1]
    assert all("raised from" in screen for screen in page.types("approve ID").values())
    assert "not confirmed by spare" in page.types("policy disallow")["ben"]
    assert not any("acme" in page.run("policy show", node) for node in running)
    page.let_pass(49 * HOUR_S)
    for node in running:
        page.until("policy show", node, raised)
    page.run("run --background", "spare")
    page.until("pending", "spare", "raised from")
    assert raised not in page.run("policy show", "spare")
    page.let_pass(49 * HOUR_S)
    assert "acme" not in page.until("policy show", "spare", rf"(?s).*{raised}.*")[0]


def says_who_can_sign(page):
    shown = page.facts("policy who-can", "branch")
    assert (shown["threshold"], len(shown["roles"]), shown["unknown_policies"]) == (3, 5, [])
    assert [(rescue["address"], len(rescue["nodes"])) for rescue in shown["rescue_addresses"]] == [
        (RESCUE, 5)
    ]
    assert f"Rescue: everything can go to {RESCUE}" in page.run("policy who-can", "branch")


def tells_an_auditor(page):
    """Check what a running node lists, days after the first payment."""
    entries = page.facts("node log", "branch")["entries"]
    bill, usual = (entry for entry in entries if entry.get("outcome", "").startswith("signed"))
    assert [reply["name"] for reply in bill["approved_by"]] == ["ann", "ben"]
    assert (usual["payees"][0]["name"], usual["approved_by"]) == ("acme", [])
    assert [entry["policy"]["version"] for entry in (bill, usual)] == [1, 2]
    assert {"payee-added", "payee-removed", "limits"} <= {entry["kind"] for entry in entries}
    assert page.facts(f"explain {bill['txid'][:12]}", "branch")["logged"] == bill
    assert "approved by ann (treasurer)" in page.run(f"explain {bill['id'][:16]}", "branch")


def test_the_ready_company_pays_a_bill_and_then_a_new_supplier_by_name(tmp_path, stack):
    page = PageDevices(tmp_path, commands_under(PAGE, "The ready company"), stack)
    sets_up(page, stack)
    says_who_can_sign(page)
    page.run("stop", "spare")
    chain = starts_the_chain(page)

    paying = page.begins("pay")
    paying.see("still needed by .*: 0 of 2 treasurers")
    assert "invoice 17" in finds_what_waits(page, "0 of 2 treasurers")
    line, (first, second) = page.take("approve ID")
    screen = page.run(line, first)
    assert "1 of 2 treasurers; ben or cara must approve" in screen
    paying.see("1 of 2 treasurers; ben or cara must approve")
    page.until("payments invoice-17", "home", "1 of 2 treasurers; ben or cara must approve")
    assert "spare" not in re.sub(r"match words: .*", "", paying.screen)  # it is also a BIP 39 word
    paying.kill()
    page.let_pass(60 * HOUR_S)
    page.until("pending", second, "1 of 2 treasurers")
    assert "asks the approvers" not in page.run(line, second)
    chain.see(r"block \d+: ")
    page.until(page.take("payments")[0], "home", "confirmed")

    page.types("policy allow", WAITS)
    assert "bcrt1qpzkfkf0usl6dmp2tatykfrg5rrt7re5cm3tygg" in finds_what_waits(page, "acme")
    page.types("approve ID")
    page.let_pass(49 * HOUR_S)
    for node in ("home", "office", "branch", "audit"):
        page.until("policy show", node, "acme")
    assert "approved by" in page.types("pay acme")["home"]
    chain.see(r"block \d+: ")
    assert re.search(r"(?s)(?=.*invoice 17)(?=.*acme)", page.types("history")["home"])
    assert "as “acme”: tier `usual`" in treasurer_reads(page, "home", "spare")
    for node in ("home", "branch"):
        assert f"at {node}, as “acme”" in page.run("payees", node)
    changes_the_rules_while_the_spare_is_off(page)
    tells_an_auditor(page)
    page.run("member suspend ann", "home")
    assert page.facts("balance", "ann")["error"]["code"] == "member-suspended"
    assert {"node": "home", "reason": "refused"} in page.facts("policy show", "ann")["missing"]
    assert page.left == []


def creates_the_enterprise(page):
    while page.left[0][0].startswith(("pages", "init")):
        page.types("")
    for file in (REPOSITORY / "configs" / "enterprise").iterdir():
        assert (page.root / file.name).read_text().strip() == file.read_text().strip()
    for name in page.names:
        public = page.owner(name).home / ".local/share/assent/regtest/public.json"
        shutil.copy(public, page.root / "members" / f"{name}.json")
    for start in ("roster build", "roster accept", "run"):
        page.types(start)
    page.until("status --json", "treasury", r'"clock_in_doubt": ?false')
    findings = page.types("doctor", 3)["treasury"]
    assert re.findall(r"(?m)^\S.{20}", findings) == ["the guard file is on ", "reminder: this node h"], (
        findings
    )
    keygen = page.begins("keygen")
    finds_what_waits(page)
    line, nodes = page.take("approve ID")
    for node in nodes:
        page.until("pending", node, page.called["ID"])
        page.run(line, node)
    for node in nodes:
        page.until("pending", node, "backup")
    page.types("backup show")
    page.types("backup check")
    assert keygen.end() == 0, keygen.screen


def passes_the_audit(page, *names):
    for name in names:
        page.owner(name).stop()
    folders = " ".join(str(page.owner(name).home / ".local/share/assent") for name in names)
    assert page.run(f"audit --databases-only {folders}", "desk").count(": holds (") == 6
    assert "--databases-only" in page.run(f"audit {folders}", "desk", 3)


def next_working_day(now_s):
    """Return the seconds until ten in Berlin on the first Monday to Thursday that is over 24 hours away."""
    day = datetime.fromtimestamp(now_s, ZoneInfo("Europe/Berlin")).replace(hour=10) + timedelta(days=2)
    while day.weekday() > 3:
        day += timedelta(days=1)
    return day.timestamp() - now_s


def test_the_enterprise_policies_pay_unchanged(tmp_path, stack):
    page = PageDevices(tmp_path, commands_under(PAGE, "The enterprise policies"), stack)
    creates_the_enterprise(page)
    page.types("stop")
    chain = starts_the_chain(page)
    page.types("run")
    page.let_pass(next_working_day(page.now_s))

    assert "--sign-intent" in page.run(page.left[0][0].removesuffix(" --sign-intent"), "desk", 4)
    assert "approved by" in page.types("pay")["desk"]
    chain.see(r"block \d+: ")

    paying = page.begins("pay")
    paying.see(
        "0 of 2 treasurers; .* must approve; the owners of operations and security are asked to approve "
        r"\(cold may sign instead\); the policy's delay ends"
    )
    page.called["NUMBER"] = paying.see(r"number:? (\d{6})")[1]
    assert "cold" not in paying.screen.replace("(cold may sign instead)", "")
    assert paying.screen.count("match words") == 1, "the id that people are told must stay valid"
    paying.kill()
    assert finds_what_waits(page, "0 of 2 treasurers").count("match words") == 1
    page.types("approve ID")
    # A node learns the others' verdicts a moment after they change.
    page.until("pending", "operations", "still needed: the owners of operations and security are asked")
    assert "still needed: the owner of security is asked" in page.types("approve ID", WAITS)["operations"]
    page.until("pending", "security", "still needed: the owner of security is asked")
    assert "still needed: the policy's delay ends" in page.types("approve ID --number", WAITS)["security"]
    # The nodes next look at it in the evening, so it waits for the morning.
    page.let_pass(12 * HOUR_S)
    for node in ("treasury", "operations", "security", "audit"):
        page.until("explain ID", node, "(?s)status: waiting for the days and hours.*wait until then")
    page.let_pass(9 * HOUR_S + 60)
    chain.see(r"block \d+: ")
    page.until(page.take("payments")[0], "desk", r"confirmed.* 300_000_000sat")
    assert "list `payroll`" in treasurer_reads(page, "desk", "cold")
    assert "approve" in page.run("explain ID", "ann")
    passes_the_audit(page, "relay", "treasury", "operations", "security", "audit", "cold")
    assert page.left == []
