"""The stories in which a lost node is replaced, and its successor signs for the same address."""

from __future__ import annotations

import re

from losses.owners import DAY_S, Owners
from losses.page import steps
from losses.routines import (
    NEW_ADDRESS,
    approve_newcomer,
    introduce,
    lose_first_device,
    other_owners,
    past_spares,
    pay,
    suspend,
    wait_out,
)
from losses.set_ups import COUPLE, SOLO, TIERS
from worlds.ports import free_port

from cluster.features.pairing.protocol.earlier_policies import EARLIER_POLICIES
from cluster.protocol.members.holders import LIMIT

PAGE = "replace-a-device"
SUCCESSOR = "new"
"""The successor's computer. Its node keeps the name of the lost one."""

NO_QUORUM = 6


def replace_node(owners: Owners, lost: str) -> None:
    is_first, is_spare = lost == owners.first, lost == owners.spare
    policy_digest = owners.types("policy show", lost)["digest"]
    (lose_first_device if is_first else Owners.lose)(owners, lost)
    suspend(owners, lost)
    propose_and_approve(owners, lost)
    is_partner = owners.set_up == COUPLE and not is_spare
    wait_out(
        owners,
        (14 if is_partner else 3 if owners.set_up == TIERS else 2) * DAY_S,
        lambda: is_in_force(owners),
    )
    owners.spare = SUCCESSOR if is_spare else owners.spare
    finish(owners)
    assert owners.types("policy show", SUCCESSOR)["digest"] == policy_digest
    if is_first:
        owners.payer = SUCCESSOR
        owners.types("chain use URL", SUCCESSOR)
    leave_only_a_threshold_running(owners)
    pay(owners)


def free_locked_shop(owners: Owners, lost: str) -> None:
    """The till signs no payment, and its policy can be loosened only with the lost phone's consent."""
    till = owners.set_up.nodes[-1]
    owners.lose(lost)
    suspend(owners, lost)
    assert EARLIER_POLICIES["shop"].partition("receive_only")[2] in owners.types("policy show", till)["text"]
    stuck = owners.types(f"pay {NEW_ADDRESS} 100_000sat --fee 5sat/vB --wait 10s", owners.first, NO_QUORUM)
    assert f"refused by {till} (policy-receive-only" in stuck["error"]["text"]
    owners.types(f"cancel {stuck['payment']['id']}", owners.first)
    propose_and_approve(owners, lost)
    wait_out(owners, 14 * DAY_S, lambda: is_in_force(owners))
    finish(owners)
    leave_only_a_threshold_running(owners)
    pay(owners)


def propose_and_approve(owners: Owners, lost: str) -> None:
    """Invite the successor on a remaining node, and have as few others approve as the change needs."""
    replace, join = steps(PAGE, "Invite the new device", 2)
    [approve] = steps(PAGE, "Approve a change", 1)
    host, is_first = owners.running[0], lost == owners.first
    is_recovered = is_first and owners.set_up in (SOLO, TIERS)
    if is_recovered:
        replace = replace.replace("phone --lost", f"{host} {lost} --new-words --lost")
    else:
        replace = replace.replace("phone", lost)
    if lost == owners.spare or "spare" not in owners.set_up.nodes:
        replace = replace.removesuffix(" --spare spare")
    if is_first:
        replace += f" --listen 127.0.0.1:{free_port()}"
    inviter = owners.begins(replace, host, prompts=True)
    if is_recovered:
        past_spares(inviter, "Make a new seed phrase")
        inviter.answer("Make a new seed phrase.*: ", "y")
        inviter.answer("Passphrase[^\n]*: ", owners.owner(host).passphrase)
        owners.owner(host).writes_down(inviter)
    fingerprint, screen = introduce(
        owners, inviter, host, join, SUCCESSOR, is_node=True, is_unlocked=is_recovered
    )
    assert (inviter.screen.count(LIMIT), screen.count(LIMIT)) == (1, 1)
    if is_first:
        [owners.called["COORDINATOR"]] = re.findall(r"assent member connect (\S+)\n", screen)
        for name in (*owners.running[1:], *owners.treasurers):
            owners.types("member connect COORDINATOR", name)
    for name in (*other_owners(owners), *owners.treasurers[:2]):
        owners.until(lambda name=name: owners.types("member list", name)["changes"], f"{name} hears")
        approve_newcomer(owners, approve, name, fingerprint)


def is_in_force(owners: Owners) -> bool:
    """Ask a node that did not propose, since one that takes a new seed phrase restarts at that moment."""
    return owners.types("member list", owners.running[-1])["epoch"] == 2


def finish(owners: Owners) -> None:
    """Switch the spare on, since every holder must receive its share, and wait until the change is done."""
    if owners.spare not in (*owners.running, SUCCESSOR):
        owners.types("run --background", owners.spare)
        owners.running.append(owners.spare)
        if "COORDINATOR" in owners.called:
            owners.types("member connect COORDINATOR", owners.spare)
    # The proposer and the successor may be restarting until the change is done, so they are asked last.
    for name in (*reversed(owners.running), SUCCESSOR):
        owners.until(lambda name=name: stages(owners, name) == ["done"], f"the change is done at {name}")
    owners.running.append(SUCCESSOR)
    [wallet] = owners.types("wallets", SUCCESSOR)["wallets"]
    assert (wallet["t"], wallet["n"]) == (owners.set_up.threshold, len(owners.set_up.nodes))


def stages(owners: Owners, name: str) -> list[str]:
    return [shown["stage"] for shown in owners.types("member list", name)["resharings"]]


def leave_only_a_threshold_running(owners: Owners) -> None:
    """Switch nodes off until no payment can be signed without the successor. The spare goes first."""
    others = [name for name in owners.running if name not in (owners.payer, SUCCESSOR)]
    for name in others[::-1][: len(owners.running) - owners.set_up.threshold]:
        owners.switch_off(name)
    assert len(owners.running) == owners.set_up.threshold
