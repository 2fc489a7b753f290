"""Phones move from the web page to the Android app, with real processes and both of the gateway's listeners."""

from __future__ import annotations

import json
from contextlib import closing

from e2e.joined import ASKED, OWN
from e2e.terminals import Terminal
from losses.first_device import PAGE, STICK, _at_signer, _awaited
from losses.owners import DAY_S, WAITS, Owners, opened
from losses.page import part
from losses.phones import Handset
from losses.routines import NEW_ADDRESS, introduce, past_spares, stages
from losses.set_ups import COMPANY, TIERS_IN_HAND
from worlds.ports import free_port
from worlds.waiting import PATIENCE_S

from cluster.io.settings.amount_edits import with_parts
from cluster.io.settings.named_amounts import typed_parts
from cluster.process.settings.config import read_config
from cluster.process.settings.gateway_config import GatewayConfig, app_gateway_at


def policy_of(handset: Handset) -> dict[str, str]:
    return handset.taps("policy")["policies"][0]


def invite(owners: Owners, name: str) -> tuple[Terminal, str]:
    """Begin to replace `name` on a device without the app's listener. Return the terminal and the code."""
    inviter = owners.begins(f"member replace {name} --app", owners.first, prompts=True)
    if name not in owners.treasurers:
        inviter.answer("still have the old.*: ", "y")
    inviter.answer("address for the app.*: ", f"127.0.0.1:{free_port()}")
    inviter.answer("Restart this device.*: ", "")
    inviter.answer("Passphrase[^\n]*: ", owners.owner(owners.first).passphrase)
    past_spares(inviter, "For a phone")
    return inviter, inviter.see(r"\n    (assent:#j=\S+)\n")[1]


def answer(inviter: Terminal, code: str, handset: Handset, name: str, kind: str) -> None:
    """Join with a new seed phrase through the pinned listener, until the change is proposed."""
    app = handset.load()
    app.does(lambda: app.phone.create(app.secret, b"handle", name, kind))
    codes = app.does(lambda: app.phone.admit(code, app.secret))
    inviter_code = inviter.see(OWN)[1]
    inviter.answer(ASKED, " ".join(codes["own"]))
    agreed = app.begin(lambda: app.phone.admit_code(inviter_code, app.secret))
    if kind == "node":
        assert "terms" in agreed.result(PATIENCE_S)
        agreed = app.begin(lambda: app.phone.admit_terms(accept_unreviewed=False))
    inviter.answer("Passphrase[^\n]*: ", "the passphrase of home")
    assert not agreed.result(PATIENCE_S)["wrong"]
    assert inviter.end() == 0, inviter.screen


def await_admission(owners: Owners, handset: Handset) -> None:
    app = handset.load()
    owners.until(lambda: app.does(app.phone.admitted)["admitted"], "the app is a member")
    handset.open()


def test_the_phone_keeps_its_own_limits_and_then_pays_through_the_pinned_listener(made, tmp_path):
    with opened(made(TIERS_IN_HAND), tmp_path) as owners, closing(Handset(tmp_path)) as new:
        old, home = owners.handset, owners.first
        old.open()
        text = policy_of(old)["text"]
        stricter = with_parts(text, "", typed_parts(text, "", {"small.count": "2"}))[0]
        old.taps("set-policy", text=stricter, base="", wallet="")
        digest = policy_of(old)["digest"]
        owners.until(lambda: digest in json.dumps(owners.looks("status", home)), "home hears of the policy")

        scripted = owners.types("member replace phone --app", home, 2)
        assert scripted["error"]["code"] == "node-not-replaceable"
        unsure = owners.begins("member replace phone --app", home, prompts=True)
        unsure.answer("still have the old.*: ", "")
        unsure.answer("(?s)invalid input.*still have the old[^\n]*: ", "n")
        assert (unsure.end(), "--stolen" in unsure.screen) == (2, True)

        inviter, code = invite(owners, "phone")
        answer(inviter, code, new, "phone", "node")
        assert "starts with exactly the policy of the old phone" in inviter.screen
        assert "host may know its share" in inviter.screen
        assert "`assent wallet move --wallet savings`" in inviter.screen

        [change] = owners.until(lambda: old.taps("members")["changes"], "the old phone hears of the change")
        risks = old.taps("review-members", id=change["id"])["nodes"]["risks"]
        assert "not-its-policy" not in [risk["code"] for risk in risks]
        old.taps("answer-members", id=change["id"], yes=True)
        old.close()
        owners.let_pass(3 * DAY_S)
        old.open()

        def has_signed() -> bool:
            for change in old.taps("members")["changes"]:
                old.taps("answer-members", id=change["id"], yes=True)
            return set(stages(owners, home)) - {"approving"} != set()

        owners.until(has_signed, "the old phone signs the change")
        await_admission(owners, new)
        owners.until(lambda: _is_only_signer_awaited(owners, new), "the app has its share")
        *_, export, take, signer_takes, signer_answers, signer_exports = part(
            PAGE, "2. Approve the successor", 7
        )
        owners.called[STICK] = str(tmp_path / "members.json")
        owners.types(export, home)
        _at_signer(owners, signer_takes, signer_answers, signer_exports)
        owners.types(take, home)
        new.receive_share()
        old.close()
        assert policy_of(new)["digest"] == digest
        assert new.storage.where == code.partition("=")[2].partition("/")[0]

        owners.until(lambda: stages(owners, home) == ["done"], "the change is done")
        owners.types("stop", home)
        setup = owners.begins("phone setup", home)
        setup.answer("Your choice.*: ", "no-page")
        setup.answer("all the same.*: ", "y")
        assert setup.end() == 0, setup.screen
        owners.types("run --background", home)
        assert owners.looks("phone test", home)["ok"]
        new.taps("confirm-clock")  # a new node's budgets count as used up for a day from now
        owners.let_pass(DAY_S)
        new.open()
        new.taps("confirm-clock")
        owners.types(f"pay {NEW_ADDRESS} 50_000sat --fee 2sat/vB --wait 0s", home, WAITS)

        def is_paid() -> bool:
            for asked in new.taps("pending")["pending"]:
                new.taps("answer", id=asked["id"], yes=True)
            return owners.has_broadcast

        owners.until(is_paid, "home and the app pay")
        moving = owners.types("wallet move --wallet savings --timeout 1s", home, WAITS)
        assert moving["error"]["code"] == "keygen-waiting"
        owners.until(lambda: new.taps("pending")["pending"], "the app is asked about the next wallet")


def _is_only_signer_awaited(owners: Owners, new: Handset) -> bool:
    for handset in (owners.handset, new):
        if any(shown["hold"] == "locked" for shown in handset.taps("members")["resharings"]):
            handset.taps("deal")
    return _awaited(owners, owners.first) == owners.air_gapped


def test_a_treasurer_moves_to_the_app_and_no_coins_need_to(made, tmp_path):
    with opened(made(COMPANY), tmp_path) as owners, closing(Handset(tmp_path)) as new:
        name = owners.treasurers[0]

        def hears_all() -> bool:
            peers = owners.looks("status", owners.first)["heads"]["peers"]
            return all(peer["heard_s"] is not None for peer in peers if peer["name"] != owners.spare)

        owners.until(hears_all, "home hears the running nodes")
        inviter, code = invite(owners, name)
        answer(inviter, code, new, name, "person")
        assert "no coins need to move" in inviter.screen and "wallet move" not in inviter.screen
        assert inviter.screen.count("is not connected") == 1, "the restart has made running nodes look absent"
        assert new.app.does(new.app.phone.admitted)["is_proposed"]


def test_a_new_coordinator_gets_the_apps_listener(made, tmp_path):
    with opened(made(COMPANY), tmp_path) as owners:
        address, listen = (f"127.0.0.1:{free_port()}" for _ in range(2))
        inviter = owners.begins(
            f"member add relay --as coordinator --listen {listen}", owners.first, prompts=True
        )
        introduce(owners, inviter, owners.first, f"join INVITATION --app --door {address}", "relay")
        stored = read_config(owners.datadir("relay")).door
        assert stored == GatewayConfig(app=app_gateway_at(address), has_page_listener=False)
        assert owners.looks("phone test", "relay")["ok"]
