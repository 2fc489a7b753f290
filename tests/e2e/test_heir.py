"""An heir has two envelopes and nothing else, and follows the sheet that set-up ended with."""

from __future__ import annotations

import html
import json
import re
import shlex
import shutil
import subprocess
import sys
from contextlib import ExitStack, closing
from hashlib import sha256
from pathlib import Path

import pytest
from e2e.joined import FRIEND, QUICK, Devices
from e2e.terminals import Person, Terminal
from worlds.btcd import FAUCET, Btcd
from worlds.core_double import CoreDouble
from worlds.electrumx import ElectrumX, server
from worlds.ports import free_port
from worlds.waiting import PATIENCE_S, eventually

from cluster.protocol.wallets.backup import decode_backup

pytestmark = [
    pytest.mark.skipif(not server().exists(), reason="needs ElectrumX: make peers"),
    pytest.mark.skipif(
        not all(map(shutil.which, ("chromium", "pdftoppm", "zbarimg"))),
        reason="needs chromium, pdftoppm and zbarimg",
    ),
]

PASSPHRASE = "the passphrase of the heir"
CHROMIUM = ("chromium", "--headless", "--no-sandbox", "--host-resolver-rules=MAP * ~NOTFOUND")


def printed_and_scanned(sheet: str, size: str, folder: Path) -> Path:
    """Print a sheet on paper of this size, scan that at 300 dpi, and return the file that `zbarimg` wrote."""
    folder.mkdir()
    (folder / "sheet.html").write_text(f"{sheet}<style>@page {{ size: {size} }}</style>")
    for command in (
        (*CHROMIUM, f"--user-data-dir={folder}/profile", "--print-to-pdf=sheet.pdf", "sheet.html"),
        ("pdftoppm", "-r", "300", "-gray", "-png", "sheet.pdf", "page"),
        ("sh", "-c", "zbarimg --nodbus *.png > scan.txt || test $? = 4"),  # 4: the first page has no code
    ):
        subprocess.run(command, cwd=folder, check=True, capture_output=True, timeout=PATIENCE_S)
    assert len(list(folder.glob("*.png"))) == 2, "a 2-of-3 takes one sheet of paper"
    return folder / "scan.txt"


class Heir(Person):
    """Types the commands of a sheet's part A, on a computer on which Assent never ran."""

    is_warm = True

    def __init__(self, root: Path, sheet: str, scan: Path, stack: ExitStack) -> None:
        super().__init__(root, f"heir-{scan.parent.name}")
        blocks = [html.unescape(block) for block in re.findall(r"(?s)<pre>(.*?)</pre>", sheet)]
        self.recover, self.policy, self.start, self.request, self.approve = map(str.splitlines, blocks)
        self.stack = stack
        self.called = {"scan.txt": str(scan), "rescue.yaml": str(self.home / "rescue.yaml")}
        self.called["7000"] = str(free_port())

    def types(self, line: str, folder: int, *more: str, unlocks: bool = True) -> Terminal:
        called = {**self.called, "d1": str(self.home / f"d{folder}")}
        filled = re.sub(rf"\b({'|'.join(called)})\b", lambda word: called[word[0]], line)
        at = self.gives(*shlex.split(filled)[1:], *more)
        self.stack.callback(at.kill)
        if unlocks:
            at.answer("Passphrase: ", PASSPHRASE)
        return at

    def restores(self, folder: int, phrase: str) -> None:
        at = self.types(self.recover[0], folder, *QUICK, unlocks=False)
        at.answer("Word 1 of 24: ", phrase)
        self.called.setdefault("NAME", at.see(r"belongs to node (\S+)\. ")[1])
        at.answer("fingerprint the same.*: ", "yes")
        at.answer("New passphrase: ", PASSPHRASE)
        at.answer("[Rr]epeat.*: ", PASSPHRASE)
        assert at.end() == 0, at.screen

    def starts(self, folder: int) -> None:
        set_policy, run, end_quarantine = self.start
        at = self.types(set_policy, folder)
        assert at.end() == 0, at.screen
        self.types(run, folder).see("ready node")
        at = self.types(end_quarantine, folder, unlocks=False)
        self.agrees(at)
        assert at.end() == 0 or "not in quarantine" in at.screen, at.screen

    def agrees(self, at: Terminal) -> None:
        """Answer yes and give the passphrase, as often as a command asks."""
        while prompt := at.see_or_end(r"Passphrase[^\n]*: $|[^\n]*(\[y/N\]|[Tt]ype yes)[^\n]*: $"):
            at.type(PASSPHRASE if prompt[0].startswith("Passphrase") else "yes")

    def waiting(self, folder: int) -> str:
        at = self.types(self.approve[0], folder, unlocks=False)
        at.end()
        return at.screen if FRIEND in at.screen else ""

    def pays_out(self, phrases: list[str], electrum: str) -> str:
        """Follow all five steps, and return the txid."""
        folders = range(1, len(phrases) + 1)
        for folder in folders:
            self.restores(folder, phrases[folder - 1])
        Path(self.called["rescue.yaml"]).write_text("\n".join(self.policy).replace("ADDRESS", FRIEND))
        for folder in folders:
            self.starts(folder)
        self.called["SERVER"] = electrum
        at = self.types(self.request[0], 1, unlocks=False)
        assert at.end() == 0, at.screen
        rescue = self.types(self.request[1], 1)
        for folder in folders:
            shown = eventually(lambda folder=folder: self.waiting(folder), "no request arrives")
            self.called["ID"] = re.search(r"\b[0-9a-f]{16}\b", shown)[0]
            self.agrees(at := self.types(self.approve[1], folder, unlocks=False))
            assert at.end() == 0, at.screen
        txid = rescue.see(r"transaction (\w+) is broadcast")[1]
        assert rescue.end() == 0, rescue.screen
        return txid


def problems(devices: Devices) -> set[str]:
    return {found["code"] for found in json.loads(devices.run("home", "doctor", "--json").stdout)["found"]}


def test_an_heir_with_two_envelopes_moves_the_coins_by_the_sheets_steps(tmp_path):
    with closing(Devices(tmp_path)) as devices:
        address = devices.all_the_way()
        phrases = {name: " ".join(person.paper.values()) for name, person in devices.people.items()}
        for at in devices.typed.values():
            assert "They restore nothing without the wallet's backup" in at.screen
        sheets = {
            name: Path(re.search(r"\n    (/\S+\.html)\n", at.screen)[1]) for name, at in devices.typed.items()
        }
        stick = Path(shutil.copytree(sheets["phone"].parent, tmp_path / "stick"))
        sheet = (stick / "savings.html").read_text()
        assert len(decode_backup(sheet.encode()).rules.notes) == 3, (
            "the first sheet has the set-up of each node"
        )
        a4, letter = (printed_and_scanned(sheet, size, tmp_path / size) for size in ("A4", "Letter"))

        assert devices.run("home", "backup", "check", str(sheets["home"])).returncode == 0
        assert "no-copy-outside" in problems(devices), "the sheet's file is on the node's own disk"
        assert devices.run("home", "backup", "check", str(a4)).returncode == 0
        assert not problems(devices) & {"no-copy-outside", "copy-outdated"}
    for person in devices.people.values():
        shutil.rmtree(person.home)

    assert address in sheet and sha256((stick / "leave.py").read_bytes()).hexdigest() in sheet
    left = subprocess.run(
        [sys.executable, "-I", "-S", "leave.py", str(letter)],
        input=f"{phrases['home']}\n{phrases['offline']}\n",
        cwd=stick,
        capture_output=True,
        text=True,
        check=True,
    )
    assert [line[:3] for line in left.stdout.splitlines() if "tprv" in line] == ["tr(", "tr("]

    with (
        Btcd(tmp_path / "btcd", FAUCET) as btcd,
        CoreDouble(btcd) as core,
        ElectrumX(tmp_path / "electrum", core) as electrum,
    ):
        btcd.mine(450)  # SegWit is active from block 432 on
        # Only the first device's seed phrase also restores a client, so the commands take two ways.
        for scan, names in ((a4, ("home", "phone")), (letter, ("offline", "home"))):
            btcd.give(address, 3_000_000, coins=2)
            btcd.mine(1)
            electrum.await_height(btcd("getblockcount"))
            with ExitStack() as stack:
                heir = Heir(tmp_path, sheet, scan, stack)
                txid = heir.pays_out([phrases[name] for name in names], f"tcp://127.0.0.1:{electrum.port}")
            btcd.mine(1)
            mined = btcd("getrawtransaction", txid, 1)
            assert (mined["confirmations"], len(mined["vin"])) == (1, 2)
            assert [output["scriptPubKey"]["address"] for output in mined["vout"]] == [FRIEND]
