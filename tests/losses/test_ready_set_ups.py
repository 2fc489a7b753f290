"""Each device and each person of the ready set-ups is lost for good, the page is followed, and the coins move.

The policies are those that `assent start` hands out, with their real delays. `ASSENT_LOSSES=all` runs every cell.
"""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Callable
from functools import cache

import pytest
from e2e.joined import ASKED, COMMON, FRIEND, OWN
from e2e.terminals import Terminal
from losses.owners import DAY_S, HOUR_S, WAITS, Owners, opened
from losses.page import steps
from losses.set_ups import COMPANY, COUPLE, LOCKED_COMPANY, SHOP, SOLO, Made, SetUp, make
from worlds.ports import free_port
from worlds.started import RESCUE

from cluster.joining.earlier_policies import EARLIER_POLICIES

pytestmark = pytest.mark.slow

PAGE = "lose-a-device-or-person"
NEW_ADDRESS = FRIEND
"""An address that no policy names."""


def suspend(owners: Owners, lost: str) -> None:
    """Switch the spare on if it is needed, and suspend the lost device on each running node."""
    switch_on, suspend = steps(PAGE, "Suspend a lost device", 2)
    if owners.set_up.name != "company" and lost != owners.spare:
        owners.types(switch_on, owners.spare)
        owners.running.append(owners.spare)
    for name in owners.running:
        assert lost in owners.types(suspend, name, phone=lost)["suspended"]


def request_payment(owners: Owners) -> None:
    """Request that everything be paid to the new address, and have everybody approve who is asked."""
    pay, approve, look, agree = steps(PAGE, "Pay the coins to a new wallet", 4)
    payment = owners.types(pay, owners.payer, WAITS, ADDRESS=NEW_ADDRESS)["payment"]
    shown = {"ID": payment["request_id"], "NUMBER": payment["number"]}
    for name in owners.treasurers[-2:]:
        owners.until(lambda name=name: owners.types(look, name)["requests"], f"{name} sees the request")
        owners.types(agree, name, **shown)
    for name in () if owners.set_up.treasurers else owners.running:
        await_question(owners, name, shown["ID"])
        owners.types(approve, name, **shown)


def await_question(owners: Owners, name: str, request_id: str) -> None:
    owners.until(lambda: request_id in str(owners.types("pending", name)), f"{name}'s owner is asked")


def pay(owners: Owners) -> None:
    """Move all coins to the new address. That takes 3 days for a couple without a partner, and otherwise no time."""
    request_payment(owners)
    if owners.set_up.name == "couple" and owners.spare in owners.running:
        wait_out(owners, 3 * DAY_S, lambda: owners.has_broadcast)
    owners.see_coins_reach(NEW_ADDRESS)


def wait_out(owners: Owners, delay_s: int, has_happened: Callable[[], object]) -> None:
    """Let a delay pass, and assert that it has not ended an hour early. The in-memory matrix checks that closely."""
    owners.let_pass(delay_s - HOUR_S)
    for name in owners.running:
        owners.types("status", name)
    assert not has_happened()
    owners.let_pass(HOUR_S)
    owners.until(has_happened, "the delay ends")


def introduce(
    owners: Owners, inviter: Terminal, host: str, join: str, name: str
) -> tuple[dict[str, str], str]:
    """Let a new device answer the invitation on `host`'s screen. Return its fingerprint's words and its screen."""
    while inviter.see(r"stays off\? [^\n]*: |(?=assent join \S+\n)")[0]:
        inviter.type("n")  # a lost node is no spare
    invitation = inviter.see(r"assent join (\S+)\n")[1]
    newcomer = owners.begins(join, name, prompts=True, INVITATION=invitation)
    owners.owner(name).sets_up(newcomer)
    assert inviter.see(COMMON)[1] == newcomer.see(COMMON)[1]
    inviter_code, newcomer_code = inviter.see(OWN)[1], newcomer.see(OWN)[1]
    newcomer.answer(ASKED, inviter_code)
    inviter.answer(ASKED, newcomer_code)
    inviter.answer("Passphrase[^\n]*: ", owners.owner(host).passphrase)
    words = newcomer.see(r"this fingerprint:(?s:.*?)12\. [a-z]+\n")[0]
    assert (newcomer.end(), inviter.end()) == (0, 0), (newcomer.screen, inviter.screen)
    return dict(re.findall(r"(\d+)\. ([a-z]+)", words)), newcomer.screen


def approve_newcomer(owners: Owners, approve: str, name: str, fingerprint: dict[str, str]) -> None:
    at, passphrase = owners.begins(approve, name, prompts=True), owners.owner(name).passphrase
    prompt = r"Word (\d+) of the newcomer's fingerprint: |(Approve this change).*: |Passphrase[^\n]*: "
    for _ in range(4):
        word, confirmation = at.see(prompt).groups()
        at.type(fingerprint[word] if word else "y" if confirmation else passphrase)
    assert at.end() == 0, at.screen


def epoch(owners: Owners) -> int:
    """Return the lowest epoch of the running nodes."""
    return min(owners.types("member list", name)["epoch"] for name in owners.running)


def other_owners(owners: Owners) -> list[str]:
    """Return as few nodes as a change of members needs, besides the first running one, which proposes."""
    return owners.running[1 : len(owners.set_up.nodes) // 2 + 1]


def replace_treasurer(owners: Owners, lost: str, delay_s: int) -> None:
    replace, join, approve, _ = steps(PAGE, "Replace a treasurer", 4)
    host = owners.running[0]
    inviter = owners.begins(replace, host, prompts=True, ben=lost)
    fingerprint, _ = introduce(owners, inviter, host, join, "cara")
    for name in (*other_owners(owners), *owners.treasurers):
        approve_newcomer(owners, approve, name, fingerprint)
    wait_out(owners, delay_s, lambda: epoch(owners) == 2)
    owners.treasurers.append("cara")


def move_phone_to_computer(owners: Owners) -> None:
    """Recover the phone's node on an empty device, from its seed phrase and a backup."""
    recover, new_policy, set_policy, run, end_quarantine = steps(PAGE, "Move a phone to a computer", 5)
    home, data = owners.root / "phone", owners.root / "phone" / ".local"
    owners.switch_off("phone")
    shutil.copy(data / "share/assent/regtest/backup/savings.json", home)
    shutil.rmtree(data)
    (home / "words").touch(0o600)
    (home / "words").write_text(owners.seed_phrases["phone"])
    files = {name: str(home / name) for name in ("savings.json", "solo.yaml")}
    files["/media/key/assent.anchor"] = str(home / "anchor")
    owners.types(f"{recover} --words-file {home / 'words'}", "phone", **files)
    owners.types(new_policy, "phone", ADDRESS=RESCUE, **files)
    owners.types(set_policy, "phone", **files)
    owners.types(run, "phone")
    owners.types(end_quarantine, "phone")
    owners.running.append("phone")


# The stories.


def pay_without_device(owners: Owners, lost: str) -> None:
    owners.lose(lost)
    suspend(owners, lost)
    pay(owners)


def lose_first_device(owners: Owners, lost: str) -> None:
    owners.lose(lost)
    if owners.set_up == SOLO:  # the shop's cells cover a "phone" that is a computer already
        move_phone_to_computer(owners)


def replace_first_device(owners: Owners, lost: str) -> None:
    lose_first_device(owners, lost)
    suspend(owners, lost)
    replace, join, connect, approve, treasurer_connects, take, use_chain = steps(
        PAGE, "Replace the first device", 7
    )
    host, listen = owners.running[0], {"192.168.1.30:7711": f"127.0.0.1:{free_port()}"}
    inviter = owners.begins(replace, host, prompts=True, **listen)
    fingerprint, screen = introduce(owners, inviter, host, join, "new")
    [owners.called["COORDINATOR"]] = re.findall(r"assent member connect (\S+)\n", screen)
    for name in owners.running[1:]:
        owners.types(connect, name)
    for name in other_owners(owners):
        approve_newcomer(owners, approve, name, fingerprint)
    owners.until(lambda: epoch(owners) == 2, "the change counts")
    for name in owners.treasurers:
        owners.types(treasurer_connects, name)
    owners.types(take, "new")
    owners.types(use_chain, "new")
    owners.payer = "new"
    pay(owners)


def rescue_without_first_device(owners: Owners, lost: str) -> None:
    lose_first_device(owners, lost)
    stop, run, use_chain, rescue, look, agree, approve = steps(PAGE, "Rescue without the first device", 7)
    signers = owners.set_up.nodes[1:][: len(owners.set_up.nodes) // 2 + 1]
    endpoint = f"127.0.0.1:{free_port()}"
    owners.called |= {"office": signers[0], "192.168.1.10:7000": endpoint, "0.0.0.0:7000": endpoint}
    for name in signers:
        if name in owners.running:
            owners.types(stop, name)
        owners.begins(f"{run} --json", name).see('"ready": true')
    owners.types(use_chain, signers[0])
    asking = owners.begins(rescue, signers[0])
    owners.called["ID"], owners.called["NUMBER"] = asking.see(r"(?s)request (\w+).*?number: (\d{6})").groups()
    for name in owners.treasurers[:1]:
        owners.until(lambda name=name: owners.types(look, name)["requests"], f"{name} sees the rescue")
        owners.types(agree, name)
    for name in signers:
        await_question(owners, name, owners.called["ID"])
        owners.types(approve, name)
    assert asking.end() == 0, asking.screen
    owners.see_coins_reach(RESCUE)


def pay_without_treasurer(owners: Owners, lost: str) -> None:
    owners.lose(lost)
    pay(owners)


def pay_with_successor(owners: Owners, lost: str) -> None:
    owners.lose(lost)
    replace_treasurer(owners, lost, 2 * DAY_S)
    pay(owners)


def pay_without_till(owners: Owners, lost: str) -> None:
    remove, approve, add, join = steps(PAGE, "Replace a till", 4)
    host, [other] = owners.first, other_owners(owners)
    fingerprint, _ = introduce(owners, owners.begins(add, host, prompts=True, till2=lost), host, join, lost)
    approve_newcomer(owners, approve, other, fingerprint)
    owners.until(lambda: epoch(owners) == 2, "the till is a member")
    owners.lose(lost)
    change_id = owners.types(remove, host)["id"]
    owners.types(f"{approve} {change_id}", other)
    owners.until(lambda: epoch(owners) == 3, "the till is removed")
    pay(owners)


def free_locked_company(owners: Owners, lost: str) -> None:
    assert (
        EARLIER_POLICIES["company"].rpartition("tiers:")[2]
        in owners.types("policy show", owners.first)["text"]
    )
    owners.lose(lost)
    replace_treasurer(owners, lost, 14 * DAY_S)
    pay(owners)
    upgrade, look, consent = steps(PAGE, "Free a locked company", 3)
    for name in owners.running:
        owners.types(upgrade, name, WAITS, ADDRESS=RESCUE)
    for name in owners.treasurers:
        owners.until(
            lambda name=name: len(owners.types(look, name)["changes"]) == len(owners.running), "changes"
        )
        for change in owners.types(look, name)["changes"]:
            owners.types(consent, name, ID=change["id"])

    def is_upgraded() -> bool:
        return all(RESCUE in owners.types("policy show", name)["text"] for name in owners.running)

    wait_out(owners, 2 * DAY_S, is_upgraded)


Story = Callable[[Owners, str], None]
READY = (SOLO, COUPLE, COMPANY, SHOP)
CELLS: list[tuple[SetUp, str, Story]] = [
    *((set_up, set_up.nodes[0], replace_first_device) for set_up in READY),
    *((set_up, set_up.nodes[0], rescue_without_first_device) for set_up in READY),
    *((set_up, name, pay_without_device) for set_up in READY for name in set_up.nodes[1:]),
    *((COMPANY, name, pay_without_treasurer) for name in COMPANY.treasurers),
    *((COMPANY, name, pay_with_successor) for name in COMPANY.treasurers),
    (SHOP, "till", pay_without_till),
    (LOCKED_COMPANY, "theo", free_locked_company),
]
ROTATION = [(COUPLE, "ann", replace_first_device), (COUPLE, "ann", rescue_without_first_device)]
"""The cells that always run. Making a set-up costs more than a cell, so they share one."""


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> Callable[[SetUp], Made]:
    """Each set-up, made when it is first needed."""
    return cache(lambda set_up: make(set_up, tmp_path_factory.mktemp("made")))


@pytest.mark.parametrize(
    ("set_up", "lost", "story"),
    CELLS if os.environ.get("ASSENT_LOSSES") == "all" else ROTATION,
    ids=lambda value: getattr(value, "__name__", str(value)),
)
def test_the_coins_move_after_a_loss(
    set_up: SetUp,
    lost: str,
    story: Story,
    made: Callable[[SetUp], Made],
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    with opened(made(set_up), tmp_path_factory.mktemp("cell")) as owners:
        story(owners, lost)
