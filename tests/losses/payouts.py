"""The stories in which a ready set-up loses a device or a person, and pays its coins out without any new share."""

from __future__ import annotations

import re

from losses.owners import DAY_S, WAITS, Owners
from losses.page import steps
from losses.routines import (
    approve_newcomer,
    await_question,
    epoch,
    introduce,
    other_owners,
    pay,
    suspend,
    wait_out,
)
from worlds.ports import free_port
from worlds.started import RESCUE

from assent_migrations.earlier_policies import EARLIER_POLICIES

PAGE = "change-members"


def pay_without_device(owners: Owners, lost: str) -> None:
    owners.lose(lost)
    suspend(owners, lost)
    pay(owners)


def replace_coordinator(owners: Owners, lost: str) -> None:
    owners.lose(lost)
    suspend(owners, lost)
    replace, join, connect, approve, use_chain, take = steps("replace-a-device", "No coordinator is left", 6)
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
        owners.types(connect, name)
    owners.types(use_chain, "new")
    owners.types(take, "new")
    owners.payer = "new"
    pay(owners)


def rescue_without_first_device(owners: Owners, lost: str) -> None:
    owners.lose(lost)
    stop, run, use_chain, rescue, look, agree = steps("rescue-everything", "Without a coordinator", 6)
    *_, approve = steps("rescue-everything", "4. Approve on each node", 3)
    signers = owners.set_up.nodes[1:][: owners.set_up.threshold]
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


def replace_treasurer(owners: Owners, lost: str, delay_s: int) -> None:
    replace, join, approve = steps(PAGE, "Replace a treasurer", 3)
    host, before = owners.running[0], epoch(owners)
    inviter = owners.begins(replace, host, prompts=True, ben=lost)
    fingerprint, _ = introduce(owners, inviter, host, join, "cara")
    for name in (*other_owners(owners), *owners.treasurers):
        approve_newcomer(owners, approve, name, fingerprint)
    wait_out(owners, delay_s, lambda: epoch(owners) > before)
    owners.treasurers.append("cara")


def pay_with_successor(owners: Owners, lost: str) -> None:
    owners.lose(lost)
    replace_treasurer(owners, lost, 2 * DAY_S)
    pay(owners)


def pay_without_till(owners: Owners, lost: str) -> None:
    remove, approve = steps(PAGE, "Remove a member", 2)
    _, _, add, join = steps(PAGE, "Add a member", 4)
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
    upgrade, look, consent = steps(PAGE, "A company has only two", 3)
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
