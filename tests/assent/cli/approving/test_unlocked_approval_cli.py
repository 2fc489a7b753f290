# tier: all
"""`assent unlock` followed by `assent approve` in the same shell: which approvals still need the passphrase."""

from __future__ import annotations

from pathlib import Path

import pytest
from e2e.terminals import PROGRAM, Terminal
from worlds.homely import Home
from worlds.policed import FRIENDS
from worlds.spends import STRANGER, payment

SMALL = FRIENDS.replace(
    "when: {pays_only: [friends, own]}\n    then: approve",
    "when: {pays_only: [friends, own], sent_up_to: 50_000sat}\n    then: ask\n    unlocked: true\n"
    "  - name: larger\n    when: {pays_only: [friends, own]}\n    then: ask",
)


def test_one_shell_says_yes_without_the_passphrase_where_the_tier_takes_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    home = Home.make(tmp_path, SMALL)
    world, ids = home.world, []
    for sats in (40_000, 40_001, 60_000):
        view = world.request(
            home.wallet, payment(home.wallet, script=STRANGER, amount_sats=sats, label=str(sats))
        )
        ids.append(view.subject.request_id)
    assert world.run(lambda: all(world.node("node0").ticket(one) for one in ids))
    first, second, larger = (one.hex()[:16] for one in ids)
    program, at_node = f"{PROGRAM[0]} -c '{PROGRAM[2]}'", "--datadir node0"
    with home.running():
        at = Terminal(env={"XDG_RUNTIME_DIR": ""}, program=["/bin/sh", "-i"])
        try:
            at.type(f"{program} unlock {at_node}")
            at.answer("Passphrase: ", "correct horse")
            at.see("for 15m")
            at.type(f"{program} approve {at_node} {first}")
            at.answer("Type yes", "yes")
            at.see("approved [0-9a-f]{64}")
            at.see("the requesting device broadcasts the payment by itself")
            assert at.screen.count("Passphrase: ") == 1
            at.type(f"{program} approve {at_node} {larger}")
            at.answer("Type yes", "yes")
            at.answer("Passphrase: ", "correct horse")
            at.see("approved [0-9a-f]{64}")
            at.type(f"{program} lock {at_node}")
            at.see("locked\n")
            at.type(f"{program} approve {at_node} {second}")
            at.answer("Type yes", "yes")
            at.see("Passphrase: ")
        finally:
            at.kill()
