"""A ready company's history, made with real processes and commands, passes an audit of its databases."""

from __future__ import annotations

import re
import shutil

import pytest
from losses.owners import DAY_S, WAITS, Owners, opened
from losses.payouts import replace_treasurer
from losses.restoring import kept_backup, recover, wipe
from losses.routines import NEW_ADDRESS, approve_newcomer, epoch, introduce, other_owners
from losses.set_ups import COMPANY
from losses.successors import replace_node
from worlds.audits import audited
from worlds.ports import free_port

from cluster.io.storage.files import write_private

pytestmark = pytest.mark.patient

DATA = ".local/share/assent"


def pay(owners: Owners) -> None:
    """Pay a new address with the approval of two treasurers, and mine the transaction."""
    before = set(owners._server.sent)
    line = f"pay {NEW_ADDRESS} {100_000 + len(before)}sat --fee 2sat/vB --wait 0s"
    request_id = owners.types(line, owners.payer, WAITS)["payment"]["request_id"]
    for name in owners.treasurers[-2:]:
        owners.until(lambda name=name: request_id in str(owners.types("requests", name)), f"{name} is asked")
        owners.types(f"approve {request_id}", name)
    [txid] = owners.until(lambda: set(owners._server.sent) - before, "the payment is broadcast")
    with owners._server.turn:
        owners._chain.mine([owners._server.sent[txid]])


def raise_the_limit(owners: Owners) -> None:
    [proposal] = set(
        re.findall(r"\b[0-9a-f]{64}\b", str(owners.types("policy amounts usual=1btc", "home", WAITS)))
    )
    for name in owners.treasurers[:2]:
        owners.until(lambda name=name: proposal in str(owners.types("pending", name)), f"{name} is asked")
        owners.types(f"approve {proposal}", name)
    owners.let_pass(2 * DAY_S + 600)
    for name in owners.running:
        owners.until(
            lambda name=name: "100_000_000sat" in owners.types("policy show", name)["text"], "raised"
        )


def add_relay(owners: Owners) -> None:
    before = epoch(owners)
    line = f"member add relay --as coordinator --listen 127.0.0.1:{free_port()}"
    fingerprint, _ = introduce(
        owners, owners.begins(line, "home", prompts=True), "home", "join INVITATION", "relay"
    )
    for name in other_owners(owners):
        approve_newcomer(owners, "member approve", name, fingerprint)
    owners.until(lambda: epoch(owners) > before, "the relay is a member")


def keep_disk(owners: Owners, name: str) -> None:
    owners.switch_off(name)
    shutil.copytree(owners.root / name, owners.root / f"old-{name}", ignore=shutil.ignore_patterns("*.sock"))


def restore(owners: Owners, name: str) -> None:
    backup = kept_backup(owners, name)
    keep_disk(owners, name)
    wipe(owners, name)
    recover(owners, f"recover --backup savings.json --name {name}", name, backup)
    owners.types("run --background", name)
    owners.running.append(name)
    owners.until(lambda: owners.types("quarantine show", name)["settled"], "the restored node is back")


def take_over(owners: Owners) -> None:
    """Lose home with its coordinator and client. The relay and the standby on branch go on."""
    (owners.root / "store").mkdir()
    owners.types(f"store use {owners.root / 'store'} --only client", "home")
    code = owners.types(f"client standby --out {owners.root / 'handover'}", "home")["code"]
    write_private(owners.root / "code", code.encode())
    owners.types(f"client standby {owners.root / 'handover'} --code-file {owners.root / 'code'}", "branch")
    owners.switch_off("home")
    owners.types("client take-over", "branch")
    owners.types("chain use URL", "branch")
    owners.types("service run --background", "branch")
    owners.payer = "branch"


def test_a_history_with_losses_and_changes_passes(made, tmp_path, capsys) -> None:
    with opened(made(COMPANY), tmp_path) as owners:
        pay(owners)
        keep_disk(owners, "audit")
        replace_node(owners, "audit")
        owners.lose("theo")
        replace_treasurer(owners, "theo", 2 * DAY_S)
        raise_the_limit(owners)
        add_relay(owners)
        pay(owners)
        restore(owners, "office")
        take_over(owners)
        owners.switch_off("spare")
        pay(owners)
    names = ("home", "office", "branch", "old-audit", "new", "spare", "relay")
    given = [str(tmp_path / name / DATA) for name in names]
    given += [str(tmp_path / name / DATA / "client") for name in ("home", "branch")]
    old = str(tmp_path / "old-office" / DATA)

    code, outcomes, said = audited(["--databases-only", old, *given], capsys)
    assert (code, set(outcomes.values())) == (0, {"holds"}), said
    assert said.count("office: was recovered from its seed phrase") == 1
    code, outcomes, said = audited(["--databases-only", *given], capsys)
    assert (code, set(outcomes.values())) == (3, {"not proven"}), said
    code, outcomes, said = audited([*given, old], capsys)
    assert code == 3 and "violated" not in outcomes.values() and "--databases-only" in said
