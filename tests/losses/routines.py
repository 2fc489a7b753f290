"""The steps that the stories of the ready set-ups share: suspend, invite, approve, wait and pay."""

from __future__ import annotations

import re
from collections.abc import Callable

from e2e.joined import ASKED, COMMON, FRIEND, OWN
from e2e.terminals import Terminal
from losses.owners import DAY_S, HOUR_S, WAITS, Owners
from losses.page import part, steps

NEW_ADDRESS = FRIEND
"""An address that no policy names."""

SUCCESSOR = "new"
"""The successor's computer. Its node keeps the name of the lost one."""

NOT_RUNNING = 3


def suspend(owners: Owners, lost: str) -> None:
    """Switch the spare on if it is needed, and suspend the lost device on each running node."""
    switch_on, suspend = part("replace-a-device", "1. Suspend the lost device", 2)
    if owners.set_up.name != "company" and lost != owners.spare:
        owners.types(switch_on, owners.spare)
        owners.running.append(owners.spare)
    for name in owners.running:
        assert lost in owners.types(suspend, name, phone=lost)["suspended"]


def request_payment(owners: Owners) -> None:
    """Request that everything be paid to the new address, and have everybody approve who is asked."""
    pay, approve, look, agree, _ = steps("replace-a-device", "Pay the coins to another", 5)
    payment = owners.types(pay, owners.payer, WAITS, ADDRESS=NEW_ADDRESS)["payment"]
    shown = {"ID": payment["request_id"], "NUMBER": payment["number"]}
    for name in owners.treasurers[-2:]:
        owners.until(lambda name=name: owners.types(look, name)["requests"], f"{name} sees the request")
        owners.types(agree, name, **shown)
    for name in () if owners.set_up.treasurers else owners.running:
        await_question(owners, name, shown["ID"])
        owners.types(approve, name, **shown)


def await_question(owners: Owners, name: str, request_id: str) -> None:
    def is_asked() -> bool:
        listed = str(owners.types("pending", name))
        return request_id in listed and "rollback-unproven" not in listed  # a node waits 2 s after its start

    owners.until(is_asked, f"{name}'s owner is asked")


def pay(owners: Owners) -> None:
    """Move all coins to the new address. That takes 3 days without a couple's partner or the tiers' signer."""
    request_payment(owners)
    if (owners.set_up.name, owners.spare in owners.running) in {("couple", True), ("tiers", False)}:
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


def past_spares(inviter: Terminal, pattern: str) -> None:
    """Say that no further node is a spare, until `pattern` comes next on the screen."""
    while inviter.see(rf"on purpose\? [^\n]*: |(?={pattern})")[0]:
        inviter.type("n")  # a lost node is no spare


def introduce(
    owners: Owners,
    inviter: Terminal,
    host: str,
    join: str,
    name: str,
    *,
    is_node: bool = False,
    is_unlocked: bool = False,
) -> tuple[dict[str, str], str]:
    """Let a new device answer the invitation on `host`'s screen. Return its fingerprint's words and its screen."""
    past_spares(inviter, r"assent join \S+\n")
    invitation = inviter.see(r"assent join (\S+)\n")[1]
    newcomer = owners.begins(join, name, prompts=True, INVITATION=invitation)
    owners.owner(name).sets_up(newcomer)
    assert inviter.see(COMMON)[1] == newcomer.see(COMMON)[1]
    inviter_code, newcomer_code = inviter.see(OWN)[1], newcomer.see(OWN)[1]
    newcomer.answer(ASKED, inviter_code)
    inviter.answer(ASKED, newcomer_code)
    if is_node:
        newcomer.answer("Join with this policy.*: ", "y")
    if not is_unlocked:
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
    return owners.running[1 : owners.set_up.threshold]


def delay_s(owners: Owners, lost: str) -> int:
    """Return how long the replacement of a node waits."""
    if owners.set_up.name == "couple" and lost != owners.spare:
        return 14 * DAY_S
    return (3 if owners.set_up.name == "tiers" else 2) * DAY_S


def stages(owners: Owners, name: str) -> list[str]:
    """Return the stage of each resharing, or none while the device is no member or restarts."""
    shown = owners.looks("member list", name, 0, NOT_RUNNING, WAITS)
    return [resharing["stage"] for resharing in shown.get("resharings", ())]


def pay_largest_without_signer(owners: Owners) -> None:
    """Approve 30 BTC on home and the phone of the three tiers, and see it broadcast after 3 days and no sooner."""
    payment = owners.types(
        f"pay {NEW_ADDRESS} 30btc --fee 2sat/vB --expires 7d --wait 0s", owners.payer, WAITS
    )
    request_id, number = payment["payment"]["request_id"], payment["payment"]["number"]
    await_question(owners, owners.payer, request_id)
    owners.types(f"approve {request_id} --number {number}", owners.payer)

    def has_tapped() -> bool:
        asked = owners.handset.taps("pending")["pending"]
        return any(owners.handset.taps("answer", id=each["id"], yes=True, number=number) for each in asked)

    owners.handset.open()
    owners.until(has_tapped, "the phone asks")
    owners.let_pass(3 * DAY_S - HOUR_S)
    owners.handset.open()

    def still_waits() -> bool:
        has_tapped()
        return "offline" in str(owners.types(f"explain {request_id}", owners.payer))

    owners.until(still_waits, "home waits for the signer")
    assert not owners.has_broadcast
    owners.let_pass(HOUR_S)
    owners.handset.open()

    def is_broadcast() -> bool:
        has_tapped()
        return owners.has_broadcast

    owners.until(is_broadcast, "the payment is broadcast")
