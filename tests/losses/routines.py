"""The steps that the stories of the ready set-ups share: suspend, invite, approve, wait and pay."""

from __future__ import annotations

import re
import shutil
from collections.abc import Callable

from e2e.joined import ASKED, COMMON, FRIEND, OWN
from e2e.terminals import Terminal
from losses.owners import DAY_S, HOUR_S, WAITS, Owners
from losses.page import steps
from losses.set_ups import AMOUNTS, SOLO, TIERS
from worlds.started import RESCUE

NEW_ADDRESS = FRIEND
"""An address that no policy names."""


def suspend(owners: Owners, lost: str) -> None:
    """Switch the spare on if it is needed, and suspend the lost device on each running node."""
    switch_on, suspend = steps("replace-a-device", "Suspend a lost device", 2)
    if owners.set_up.name != "company" and lost != owners.spare:
        owners.types(switch_on, owners.spare)
        owners.running.append(owners.spare)
    for name in owners.running:
        assert lost in owners.types(suspend, name, phone=lost)["suspended"]


def request_payment(owners: Owners) -> None:
    """Request that everything be paid to the new address, and have everybody approve who is asked."""
    pay, approve, look, agree, _ = steps("move-to-a-new-wallet", "Pay the coins to another", 5)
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


def move_phone_to_computer(owners: Owners) -> None:
    """Recover the phone's node on an empty device, from its seed phrase and a backup."""
    recover, new_policy, set_policy, run, end_quarantine = steps("restore-a-device", "Move a phone", 5)
    home, data = owners.root / "phone", owners.root / "phone" / ".local"
    owners.switch_off("phone")
    shutil.copy(data / "share/assent/regtest/backup/savings.json", home)
    shutil.rmtree(data)
    (home / "words").touch(0o600)
    (home / "words").write_text(owners.seed_phrases["phone"])
    files = {name: str(home / name) for name in ("savings.json", "solo.yaml")}
    files["/media/key/assent.anchor"] = str(home / "anchor")
    owners.types(f"{recover} --words-file {home / 'words'}", "phone", **files)
    if owners.set_up == TIERS:
        new_policy = new_policy.replace("new solo", f"new tiers {' '.join(AMOUNTS)}")
    owners.types(new_policy, "phone", ADDRESS=RESCUE, **files)
    owners.types(set_policy, "phone", **files)
    owners.types(run, "phone")
    owners.types(end_quarantine, "phone")
    owners.running.append("phone")


def lose_first_device(owners: Owners, lost: str) -> None:
    owners.lose(lost)
    if owners.set_up in (SOLO, TIERS):  # the shop's cells cover a "phone" that is a computer already
        move_phone_to_computer(owners)
