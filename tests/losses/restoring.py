"""The stories in which a lost device of a ready set-up is restored from its seed phrase."""

from __future__ import annotations

import re
import shutil

from losses.owners import Owners
from losses.page import part, section, steps

PAGE = "restore-a-device"


def restore_device(owners: Owners, lost: str) -> None:
    """Restore a computer or an air-gapped signer, other than the first device."""
    [line] = part(PAGE, "2. Restore the node", 1)
    backup = kept_backup(owners, lost)
    wipe(owners, lost)
    recover(owners, f"{line} --anchor {owners.root / 'anchor'}", lost, backup)
    if lost not in owners.air_gapped:
        owners.types(part(PAGE, "3. Start it", 7)[0], lost)
        owners.types(re.findall(r"`assent (clock confirm)`", section(PAGE, "What a restored node"))[0], lost)
        owners.running.append(lost)


def restore_phone(owners: Owners, lost: str) -> None:
    [show_link] = steps(PAGE, "Restore a phone", 1)
    owners.restore_phone(owners.types(show_link, owners.first)["link"], "")


def kept_backup(owners: Owners, lost: str) -> str:
    """Return another running node's backup, which lacks the lost node's sealed policy, or else that of the set-up."""
    source = next((name for name in owners.running if name != lost), None)
    return owners.first_backup if source is None else owners.looks("backup show", source)["backup"]


def wipe(owners: Owners, name: str) -> None:
    """Lose a device, but not its seed phrase."""
    owners.switch_off(name)
    shutil.rmtree(owners.root / name)


def recover(owners: Owners, line: str, at: str, backup: str, *, reply: str = "", **called: str) -> None:
    """Type an `assent recover` of a page on an empty device, and by default accept the policy that it offers."""
    owner = owners.owner(at)
    file, words = owner.home / "backup.json", owner.home / "words"
    file.write_text(backup)
    words.touch(0o600)
    words.write_text(owners.seed_phrases[at])
    files = dict.fromkeys(("savings.json", "copy.json"), str(file))
    terminal = owners.begins(f"{line} --words-file {words}", at, prompts=True, **files, **called)
    prompt = r"(Type yes): |(Restore this policy)\? .*: |(?i:passphrase|repeat)[^\n]*: $"
    for _ in range(4):
        fingerprint, policy = terminal.see(prompt).groups()
        terminal.type("yes" if fingerprint else reply if policy else owner.passphrase)
    assert terminal.end() == 0, terminal.screen
