"""The stories in which the first device is lost."""

from __future__ import annotations

import re
import shutil

from losses.owners import HOUR_S, WAITS, Owners
from losses.page import part
from losses.phones import PAGE as APP
from losses.restoring import kept_backup, recover, wipe
from losses.routines import (
    NOT_RUNNING,
    SUCCESSOR,
    approve_newcomer,
    delay_s,
    introduce,
    other_owners,
    past_spares,
    stages,
)
from worlds.ports import free_port

from cluster.protocol.members.limit import LIMIT

PAGE = "replace-a-device"
STICK = "/media/stick/members.json"


def restore_first_device(owners: Owners, lost: str) -> None:
    line, use_chain, run, confirm_clock, balance = part("restore-a-device", "Restore the first device", 5)
    backup = kept_backup(owners, lost)
    wipe(owners, lost)
    recover(owners, line, lost, backup)
    for line in (use_chain, run, confirm_clock):
        owners.types(line, lost)
    owners.running.insert(0, lost)
    assert str(owners.coin_sats) in str(owners.types(balance, lost))


def replace_first_device(owners: Owners, lost: str) -> None:
    backup = kept_backup(owners, lost)
    owners.lose(lost)
    owners.called |= {"HOST:PORT": f"127.0.0.1:{free_port()}", STICK: str(owners.root / "members.json")}
    fingerprint = _invite(owners, backup)
    _approve(owners, fingerprint)
    link, backup = _finish(owners)
    if owners.air_gapped:
        _move_phone_back(owners, link, backup)


def _invite(owners: Owners, backup: str) -> dict[str, str]:
    run, replace, restore, run_restored, renew, join = part(PAGE, "1. Invite the successor", 6)
    if owners.air_gapped:
        host = "phone"
        wipe(owners, host)
        owners.handset = None
        recover(owners, restore, host, backup, **{"/media/key/phone.anchor": str(owners.root / "anchor")})
        owners.types(run_restored, host)
        owners.running.append(host)
        inviter = owners.begins(renew, host, prompts=True)
        past_spares(inviter, "Make a new seed phrase")
        inviter.answer("Make a new seed phrase.*: ", "y")
        inviter.answer("Passphrase[^\n]*: ", owners.owner(host).passphrase)
        owner = owners.owner(host)
        owner.writes_down(inviter)
        owners.seed_phrases[host] = " ".join(owner.paper[str(n)] for n in range(1, 25))
    else:
        if owners.set_up.treasurers:
            replace += " --spare spare"
        else:
            owners.types(run, owners.spare)
            owners.running.append(owners.spare)
        host = owners.running[
            -1
        ]  # where it runs, the spare invites, whose own policy is not the first device's
        inviter = owners.begins(replace, host, prompts=True)
    owners.running.sort(key=lambda name: name != host)
    if owners.set_up.in_hand:
        join += f" --phone --page {APP} --door 127.0.0.1:{free_port()}"
    fingerprint, screen = introduce(
        owners, inviter, host, join, SUCCESSOR, is_node=True, is_unlocked=bool(owners.air_gapped)
    )
    assert (inviter.screen.count(LIMIT), screen.count(LIMIT)) == (1, 1)
    assert "LOOSER" not in inviter.screen and "CANNOT FINISH" not in inviter.screen, inviter.screen
    if owners.air_gapped:
        assert "only then take the change to offline" in inviter.screen, inviter.screen
        assert "member approve" not in inviter.screen, inviter.screen
    [owners.called["COORDINATOR"]] = re.findall(r"assent member connect (\S+)\n", screen)
    return fingerprint


def _approve(owners: Owners, fingerprint: dict[str, str]) -> None:
    connect, approve, export, take, *at_signer = part(PAGE, "2. Approve the successor", 7)
    host = owners.running[0]
    for name in (*owners.running[1:], *owners.treasurers):
        owners.types(connect, name)
    for name in (*other_owners(owners), *owners.treasurers[:2]):
        approve_newcomer(owners, approve, name, fingerprint)

    def carry() -> None:
        owners.types(export, host)
        _at_signer(owners, *at_signer) if owners.air_gapped else _at_phone(owners)
        owners.types(take, host)

    if owners.handset:
        carry()
    owners.let_pass(delay_s(owners, owners.first) - HOUR_S)
    assert not all(_has_signed(owners, name) for name in (host, *other_owners(owners)))
    owners.let_pass(HOUR_S)
    owners.until(lambda: _has_signed(owners, host), "the delay ends")
    if owners.set_up.in_hand:
        carry()
    if owners.air_gapped:
        owners.until(lambda: _awaited(owners, host) == owners.air_gapped, "only the signer lacks its share")
        carry()
    if owners.spare not in (*owners.running, *owners.air_gapped):
        owners.types("run --background", owners.spare)
        owners.types(connect, owners.spare)
        owners.running.append(owners.spare)


def _has_signed(owners: Owners, name: str) -> bool:
    shown = owners.looks("member list", name)
    return shown["epoch"] == 2 or any(name in change["signed"] for change in shown["changes"])


def _awaited(owners: Owners, name: str) -> list[str]:
    shown = owners.looks("member list", name, 0, NOT_RUNNING, WAITS)
    return [node for resharing in shown.get("resharings", ()) for node in resharing["not_certified"]]


def _at_signer(owners: Owners, take: str, answer: str, export: str) -> None:
    [signer] = owners.air_gapped
    owners.types(take, signer)
    at = owners.begins(answer, signer)
    if at.see(r"(do you approve.*: )|version \d+ \(")[1]:
        at.type("yes")
    assert at.end() == 0, at.screen
    assert at.screen.count(LIMIT) == at.answers and "approve it again" not in at.screen, at.screen
    assert "assent member export" in at.screen
    owners.types(export, signer)


def _at_phone(owners: Owners) -> None:
    phone, file = owners.handset, owners.root / "members.json"
    phone.open()
    phone.taps("import-members", file=file.read_text())
    [change] = phone.taps("members")["changes"]
    phone.taps("answer-members", id=change["id"], yes=True)
    file.write_text(phone.taps("export-members")["file"])
    phone.close()


def _finish(owners: Owners) -> tuple[str, str]:
    use_chain, confirm_clock, save, show_link = part(PAGE, "3. Finish on the new computer", 4)
    file, link = owners.root / "new-backup.json", ""
    owners.until(lambda: stages(owners, SUCCESSOR), "the successor is a member")
    owners.types(use_chain, SUCCESSOR)
    owners.types(confirm_clock, SUCCESSOR)
    if owners.set_up.in_hand:
        link = owners.types(show_link, SUCCESSOR)["link"]
    if owners.handset:
        app = owners.handset.open()
        app.does(lambda: app.phone.move(link, app.secret))
        owners.handset.receive_share()
    owners.until(lambda: stages(owners, SUCCESSOR) == ["done"], "the change is done")
    owners.types(save, SUCCESSOR, **{"/media/usb/savings.json": str(file)})
    owners.running.insert(0, SUCCESSOR)
    owners.holders.append(SUCCESSOR)
    owners.payer = SUCCESSOR
    return link, file.read_text()


def _move_phone_back(owners: Owners, link: str, backup: str) -> None:
    [stop] = part(PAGE, "4. Move the phone back", 1)
    owners.types(stop, "phone")
    owners.running.remove("phone")
    shutil.rmtree(owners.root / "phone")
    owners.restore_phone(link, backup)
