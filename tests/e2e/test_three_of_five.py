"""A ready 2-of-3 becomes a 3-of-5 by the commands of its page, with its real delay, and pays on btcd."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import ExitStack
from types import SimpleNamespace

import pytest
from e2e.joined import ASKED, COMMON, OWN
from losses.clock.sitecustomize import BEHIND_NS
from losses.owners import DAY_S, HOUR_S, WAITS, Owners
from losses.page import part, steps
from losses.set_ups import SOLO, make
from worlds.btcd import FAUCET, MINER, Btcd, program
from worlds.started import RESCUE

from cluster.protocol.members.limit import LIMIT

pytestmark = pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers")

NEWCOMERS = ("office", "shop")
HOLDERS = "wallet savings will be held by home, phone, spare, office, shop; any 3 of these 5"


@pytest.fixture
def btcd(tmp_path) -> Iterator[Btcd]:
    with Btcd(tmp_path / "btcd", FAUCET) as btcd:
        btcd.mine(450)  # SegWit is active from block 432 on
        yield btcd


@pytest.fixture
def owners(tmp_path_factory, btcd: Btcd) -> Iterator[Owners]:
    """The solo set-up with the spare off. Its clocks are 48 hours behind btcd's."""
    made = make(SOLO, tmp_path_factory.mktemp("five"))
    chain, server = SimpleNamespace(fund=lambda script: None), SimpleNamespace(url=btcd.where)
    with ExitStack() as stack:
        owners = Owners(made, made.root, chain, server, stack)
        stack.callback(lambda: [owners.switch_off(name) for name in (*SOLO.nodes, *NEWCOMERS)])
        owners.called["FUNDING"] = btcd.give(made.address, 2_000_000)
        btcd.mine(1)
        owners.let_pass(BEHIND_NS // 10**9 - 2 * DAY_S)
        for name in ("home", "phone"):
            owners.types("run --background", name)
        yield owners


def invite(owners: Owners) -> dict[str, str]:
    """Let both newcomers join, and return the words of the fingerprint by position."""
    add, join = steps("change-members", "From 2-of-3 to 3-of-5", 2)
    inviter, newcomers = owners.begins(add, "home", prompts=True), []
    while inviter.see(r"on purpose\? [^\n]*: |(?=assent join \S+\n)")[0]:
        inviter.type("n")  # asked about nodes whose first heartbeat is still to come
    for name in NEWCOMERS:
        invitation = inviter.see(r"assent join (\S+)\n")[1]
        newcomers.append(owners.begins(join, name, prompts=True, INVITATION=invitation))
    for name, newcomer in zip(NEWCOMERS, newcomers, strict=True):
        owners.owner(name).sets_up(newcomer)
    for _ in NEWCOMERS:  # the second may get its codes only after the inviter has compared with the first
        common, inviter_code = inviter.see(COMMON)[1], inviter.see(OWN)[1]
        newcomer = newcomers[NEWCOMERS.index(inviter.see(ASKED)[1])]
        assert newcomer.see(COMMON)[1] == common
        newcomer_code = newcomer.see(OWN)[1]
        newcomer.answer(ASKED, inviter_code)
        inviter.type(newcomer_code)
        newcomer.answer("Join with this policy.*: ", "y")
    inviter.answer("Passphrase[^\n]*: ", owners.owner("home").passphrase)
    words = newcomers[0].see(r"this fingerprint:(?s:.*?)12\. [a-z]+\n")[0]
    for terminal in (*newcomers, inviter):
        assert terminal.end() == 0, terminal.screen
    assert "2 old seed phrases still spend" in inviter.screen and LIMIT in inviter.screen
    return dict(re.findall(r"(\d+)\. ([a-z]+)", words))


def approve(owners: Owners, fingerprint: dict[str, str]) -> str:
    at = owners.begins(part("replace-a-device", "3. Approve the change", 1)[0], "phone", prompts=True)
    for _ in range(2):
        at.type(fingerprint[at.see(r"Word (\d+) of the newcomer's fingerprint: ")[1]])
    at.answer("Approve this change.*: ", "y")
    at.answer("Passphrase[^\n]*: ", owners.owner("phone").passphrase)
    assert at.end() == 0, at.screen
    return at.screen


def resharing(owners: Owners, name: str = "home") -> dict:
    return owners.types("member list", name, 0, WAITS).get("resharings", [{}])[-1]


def problems(owners: Owners, name: str) -> set[str]:
    return set(re.findall(r"'code': '([a-z-]+)'", str(owners.types("doctor", name, 0, 3))))


def test_a_2_of_3_becomes_a_3_of_5_and_both_newcomers_sign_for_the_same_address(
    owners: Owners, btcd: Btcd
) -> None:
    descriptor = owners.types("descriptor", "home")["descriptor"]
    screen = approve(owners, invite(owners))
    assert HOLDERS in screen and LIMIT in screen and "NOT KNOWN" not in screen
    owners.let_pass(2 * DAY_S - HOUR_S)
    assert resharing(owners)["stage"] == "approving"
    owners.let_pass(HOUR_S)
    owners.until(lambda: resharing(owners)["not_certified"] == ["spare"], "only the spare is missing")
    assert resharing(owners)["stage"] == "receiving" and "resharing-unfinished" in problems(owners, "home")

    owners.types("run --background", "spare")
    for name in ("home", *NEWCOMERS):
        owners.until(
            lambda name=name: resharing(owners, name).get("stage") == "done", f"it is done at {name}"
        )
        [wallet] = owners.types("wallets", name)["wallets"]
        assert (wallet["t"], wallet["n"], wallet["share_epoch"], wallet["descriptor"]) == (
            3,
            5,
            2,
            descriptor,
        )
        assert not {"resharing-unfinished", "single-loss"} & problems(owners, name)

    for name in ("phone", "spare"):
        owners.switch_off(name)
    owners.types("chain use URL", "home")
    payment = owners.types(f"pay {MINER} 500_000sat --fee 2sat/vB --wait 0s", "home", WAITS)["payment"]
    for name in ("home", *NEWCOMERS):
        owners.until(lambda name=name: owners.types("pending", name)["pending"], f"{name}'s owner is asked")
        owners.types(f"approve {payment['request_id']} --number {payment['number']}", name)
    [txid] = owners.until(lambda: btcd("getrawmempool"), "btcd accepts the payment")
    assert [coin["txid"] for coin in btcd("getrawtransaction", txid, 1)["vin"]] == [owners.called["FUNDING"]]

    theft = owners.begins("member remove shop --stolen --yes", "office")
    assert theft.end() == 0, theft.screen
    assert (
        "FROZEN at home, office" in theft.screen
        and "wait about 3 days" in theft.screen
        and f"assent rescue --wallet savings --to {RESCUE}" in theft.screen
    )
    assert "remove shop-client" in theft.screen and owners.types("wallets", "home")["wallets"][0]["frozen"]
    assert owners.types("wallet refresh", "office", 2)["error"]["code"] == "holder-suspended"
    refresh = owners.types("wallet refresh --threshold 4", "home")["change"]
    assert [keys["t_after"] for keys in refresh["nodes"]["keys"]] == [4]
