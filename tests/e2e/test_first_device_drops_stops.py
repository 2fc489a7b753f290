"""In the ready company, the first device drops every stop. Each still holds through the second coordinator."""

from __future__ import annotations

import re
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
from e2e.joined import FRIEND, Devices
from e2e.page_devices import PageDevices
from worlds.ports import free_port

pytestmark = pytest.mark.patient

NODES, TREASURERS = ("home", "office", "branch", "audit", "spare"), ("ann", "ben", "cara")
HONEST = ("office", "branch", "audit")
ACME = "bcrt1qpzkfkf0usl6dmp2tatykfrg5rrt7re5cm3tygg"
LAUNCHER = Path(__file__).with_name("dropping_launcher.py")
HOUR_S = 3_600
REFUSED, WAITS = 4, 5


@pytest.fixture
def company(tmp_path):
    """Return the ready company with its spare off, a chain, and the supplier `acme`."""
    with ExitStack() as stack:
        company = PageDevices(tmp_path, [("regtest", ["home"]), ("", [*NODES, *TREASURERS])], stack)
        devices = Devices(tmp_path, NODES, TREASURERS, second="office")
        devices.people = {name: company.owner(name) for name in devices.people}
        stack.callback(lambda: [terminal.kill() for terminal in devices.typed.values()])
        devices.all_the_way("--set-up", "company")
        company.run("stop", "spare")
        company.chain = company.begins("regtest", "--port", str(free_port()))
        company.chain.see("In another terminal")
        consent(company, company.run(f"policy allow {ACME} --name acme", "home", WAITS))
        company.let_pass(49 * HOUR_S)
        for node in ("home", *HONEST):
            company.until("policy show", node, "acme")
        yield company


def consent(company, screen):
    proposal = re.search(r"assent approve ([0-9a-f]{16})", screen)[1]
    for name in ("ann", "cara"):
        company.until("pending", name, proposal)
        company.run(f"approve {proposal}", name)


def steal(company):
    """Run the first device's processes again, with a coordinator that drops every stop."""
    company.run("stop", "home")
    words = ("run", "--background", "--passphrase-file", str(company.root / "home" / "passphrase"))
    subprocess.run([sys.executable, LAUNCHER, *words], env=company.owner("home").full_env, check=True)


def request_of(company, note):
    return company.until("pending", "ben", rf"(?s)\b([0-9a-f]{{64}})\b(?:(?![0-9a-f]{{64}}).)*{note}")[1][:16]


def a_rejection_holds(company):
    company.run(f"pay {FRIEND} 0.01 BTC --note bribe --key bribe --wait 0s", "home", WAITS)
    request = request_of(company, "bribe")
    company.until("pending", "ann", request)
    company.run(f"refuse {request}", "ann", 0, WAITS)  # the spare does not confirm it
    for name in ("ben", "cara"):
        company.run(f"approve {request}", name, 0, REFUSED, WAITS)
    for node in HONEST:
        assert "signed" not in company.until(f"explain {request}", node, "(?s).*ann.*")[0]


def a_lower_limit_holds(company):
    consent(company, company.run("policy amounts usual=1000sat", "office", 0, WAITS))
    for node in HONEST:
        company.until("policy show", node, "sent_up_to: 1_000sat")
    assert "treasurers" in company.run("pay acme 0.02 BTC --key lowered --wait 5s", "home", WAITS)


def a_freeze_holds(company):
    company.run("freeze --everywhere", "branch", 0, WAITS)
    for node in HONEST:
        company.until("status", node, "(?i)frozen")
    assert "policy-frozen" in company.run("pay acme 900sat --key frozen", "home", REFUSED)


def test_a_rejection_a_lower_limit_and_a_freeze_hold(company):
    steal(company)
    assert "approved by" in company.run("pay acme 0.02 BTC --key control", "home")
    company.until("payments control", "home", r"(?<!un)confirmed")
    a_rejection_holds(company)
    a_lower_limit_holds(company)
    a_freeze_holds(company)
    sent = [
        payment["key"]
        for payment in company.facts("payments", "home")["payments"]
        if payment["confirmations"]
    ]
    assert sent == ["control"]
