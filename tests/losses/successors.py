"""The stories in which a lost node is replaced, and its successor signs for the same address."""

from __future__ import annotations

from losses.first_device import replace_first_device
from losses.owners import DAY_S, Owners
from losses.page import part
from losses.routines import (
    NEW_ADDRESS,
    SUCCESSOR,
    approve_newcomer,
    delay_s,
    introduce,
    other_owners,
    pay,
    stages,
    suspend,
    wait_out,
)

from assent_migrations.earlier_policies import EARLIER_POLICIES
from cluster.protocol.members.limit import LIMIT

PAGE = "replace-a-device"

NO_QUORUM = 6


def replace_node(owners: Owners, lost: str) -> None:
    """Replace a node other than the first device's."""
    policy_digest = owners.types("policy show", lost)["digest"]
    owners.lose(lost)
    suspend(owners, lost)
    propose_and_approve(owners, lost)
    wait_out(owners, delay_s(owners, lost), lambda: is_in_force(owners))
    owners.spare = SUCCESSOR if lost == owners.spare else owners.spare
    finish(owners)
    assert owners.types("policy show", SUCCESSOR)["digest"] == policy_digest


def pay_with_new_node(owners: Owners, lost: str) -> None:
    (replace_first_device if lost == owners.first else replace_node)(owners, lost)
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
    replace, join = part(PAGE, "2. Invite the new device", 2)
    [approve] = part(PAGE, "3. Approve the change", 1)
    host, replace = owners.running[0], replace.replace("phone", lost)
    if lost == owners.spare or "spare" not in owners.set_up.nodes:
        replace = replace.removesuffix(" --spare spare")
    inviter = owners.begins(replace, host, prompts=True)
    fingerprint, screen = introduce(owners, inviter, host, join, SUCCESSOR, is_node=True)
    assert (inviter.screen.count(LIMIT), screen.count(LIMIT)) == (1, 1)
    for name in (*other_owners(owners), *owners.treasurers[:2]):
        owners.until(lambda name=name: owners.types("member list", name)["changes"], f"{name} hears")
        approve_newcomer(owners, approve, name, fingerprint)


def is_in_force(owners: Owners) -> bool:
    return owners.types("member list", owners.running[-1])["epoch"] == 2


def finish(owners: Owners) -> None:
    """Switch the spare on, since every holder must receive its share, and wait until the change is done."""
    if owners.spare not in (*owners.running, SUCCESSOR):
        owners.types("run --background", owners.spare)
        owners.running.append(owners.spare)
    # The proposer and the successor may be restarting until the change is done, so they are asked last.
    for name in (*reversed(owners.running), SUCCESSOR):
        owners.until(lambda name=name: stages(owners, name) == ["done"], f"the change is done at {name}")
    owners.running.append(SUCCESSOR)
    owners.holders.append(SUCCESSOR)
    [wallet] = owners.types("wallets", SUCCESSOR)["wallets"]
    assert (wallet["t"], wallet["n"]) == (owners.set_up.threshold, len(owners.set_up.nodes))


def leave_only_a_threshold_running(owners: Owners) -> None:
    """Switch nodes off until no payment can be signed without the successor. The spare goes first."""
    others = [name for name in owners.running if name not in (owners.payer, SUCCESSOR)]
    for name in others[::-1][: len(owners.running) - owners.set_up.threshold]:
        owners.switch_off(name)
    assert len(owners.running) == owners.set_up.threshold
