"""Whoever sends from a phone or the dashboard approves on the draft's screen, so that names earlier refusals."""

import asyncio

import pytest
from faults.test_phone_says_yes_without_the_invoice import (  # noqa: F401
    _impatient_and_anchored,
    ask,
    phone_with_drafts,
)
from money.test_phone_own_approvals import error_code, request_arrives
from money.test_phone_remembers import seed_of
from profiles.shipped import texts
from ui.test_batches_and_lists import address, file_of, page, pocket  # noqa: F401
from worlds.paper_money import a_home
from worlds.spends import payment

from cluster.features.phone.device.wallet.wallet_acts import Draft
from cluster.signer.node.owner_commands import Answer
from taproot import Network, address_to_script

REFUSED = "REFUSED BEFORE: you refused 60_000sat to "


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"), policy=texts("solo").text)


def paying(home, to, sats):
    script = address_to_script(to, Network.REGTEST)
    return payment(home.wallet, script=script, amount_sats=sats, label=f"{to} {sats}")


@pytest.fixture(scope="module")
def refused(home):
    home.world.answer("node0", Answer(ask(home, paying(home, address(7), 60_000)), False))
    return address(7)


def test_the_dashboard_warns_of_one_payee_and_in_a_batch(refused, page):  # noqa: F811
    [line] = page("draft", to=refused, amount="70000 sat")["warnings"]
    assert line.startswith(f"{REFUSED}this payee at 20")
    [line] = page("draft-batch", **file_of(f"Ada,{address(1)},50000", f"Eve,{refused},70000"))["warnings"]
    assert line.startswith(REFUSED) and refused in line
    assert page("draft", to=address(1), amount="70000 sat")["warnings"] == []


def test_a_refusal_after_the_review_needs_a_new_review_on_a_phone(home):
    psbt, form = paying(home, address(8), 70_000), Draft("vault", address(8), "70_000sat")
    phone = phone_with_drafts(home, psbt, psbt)
    unwarned = asyncio.run(phone.answer(form))
    other = request_arrives(home, phone, paying(home, address(8), 60_000))
    asyncio.run(phone.ask({"do": "answer", "id": other.request_id.hex(), "yes": False}, None))
    assert error_code(phone.pay(unwarned["spend"], seed_of(home))) == "stale-draft"
    assert not phone.running.expects_request
    warned = asyncio.run(phone.answer(form))
    assert warned["warnings"][-1].startswith(REFUSED)
    assert asyncio.run(phone.pay(warned["spend"], seed_of(home)))["payment"]
