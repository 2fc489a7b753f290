"""The tutorial's first device is restored as the manual says, and keeps its test chain."""

from __future__ import annotations

import subprocess
from contextlib import closing
from pathlib import Path

from e2e.joined import FRIEND, QUICK, Devices
from losses.page import part, section, steps
from worlds.ports import free_port

from assent.node import Node
from cluster.io.storage.datadir import DataDir

PASSPHRASE = "another passphrase of home"


def test_the_first_device_keeps_its_test_coins(tmp_path: Path) -> None:
    page = section("recover", "You forgot a passphrase")
    away, back = (line.removeprefix("    $ ") for line in page.splitlines() if line.startswith("    $ mv "))
    stop, regtest = steps("recover", "You forgot a passphrase", 2)
    run, roster, show, set_policy, *_ = part("restore-a-device", "3. Start it", 7)
    backup, port = "assent-old/regtest/backup/savings.json", str(free_port())
    assert f"`~/{backup}`" in page

    with closing(Devices(tmp_path)) as devices:
        owner = devices.people["home"]

        def unlocks(line: str, passphrase: str = PASSPHRASE) -> None:
            at = owner.gives(*line.split())
            at.answer("Passphrase: ", passphrase)
            assert at.end() == 0, at.screen

        def prints(name: str, line: str) -> str:
            result = devices.run(name, *line.split())
            assert result.returncode == 0, result.stderr
            return result.stdout

        devices.all_the_way()
        chain = devices.begin("home", regtest, "--port", port)
        chain.see("In another terminal")
        unlocks(f"pay {FRIEND} 0.001 BTC", "the passphrase of home")
        txid = chain.see(r"block \d+: (\w{64})")[1]
        chain.type("\x03", end="")
        assert chain.end() == 130
        prints("home", stop)
        subprocess.run(["sh", "-c", away], env=owner.full_env, check=True)

        words, policy = tmp_path / "words", tmp_path / "mine.yaml"
        words.touch(0o600)
        words.write_text(" ".join(owner.paper[str(number)] for number in range(1, 25)))
        files = ("--backup", str(owner.home / backup), "--words-file", str(words))
        at = devices.begin("home", "recover", "--name", "home", *files, "--yes", *QUICK)
        at.answer("New passphrase: ", PASSPHRASE)
        at.answer("[Rr]epeat.*: ", PASSPHRASE)
        assert at.end() == 0, at.screen
        at = owner.gives(*run.split())
        at.answer("Passphrase: ", PASSPHRASE)
        if at.see_or_end(r"Is it \w+day, .*\? \[y/N\]: "):  # unless the two peers have confirmed it first
            at.type("y")
        assert at.end() == 0, at.screen
        assert not Node(DataDir(owner.home / ".local/share/assent", "regtest")).status().budgets_await_date
        assert prints("home", roster) == prints("phone", roster)
        policy.write_text(prints("phone", show.removesuffix(" > mine.yaml")))
        unlocks(set_policy.replace("mine.yaml", str(policy)))

        subprocess.run(["sh", "-c", back], env=owner.full_env, check=True)
        devices.begin("home", regtest, "--port", port).see("In another terminal")
        assert txid in prints("home", "history --json")
