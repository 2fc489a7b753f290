# tier: all
"""BDK sweeps every shape of wallet by the guide's program, from a printed and scanned sheet and seed phrases alone."""

import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from itertools import zip_longest
from pathlib import Path
from types import SimpleNamespace

import pytest
from worlds.btcd import FAUCET, MINER, Btcd, peers, program
from worlds.core_double import CoreDouble
from worlds.electrumx import ElectrumX, server
from worlds.leaving import (
    CASES,
    HEIR_XPUB,
    LOCK_BLOCKS,
    SPENDERS,
    XPRVS,
    codes_in,
    file_of,
    secrets_of,
    wallet_in,
)
from worlds.seeded import datadir_in, recovered

from assent.cli.commands import run
from taproot import WalletPath, same_wallet

BDK = peers() / "bdk"
GUIDE = (Path(__file__).parents[3] / "docs/guides/leave-assent.md").read_text()
PROGRAM = re.search(r"```python\n(.*?)```", GUIDE, re.DOTALL)[1]

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.skipif(not (BDK / "ready").exists(), reason="needs BDK: make peers"),
    pytest.mark.skipif(not (program().exists() and server().exists()), reason="needs btcd: make peers"),
    pytest.mark.skipif(not shutil.which("chromium"), reason="needs chromium"),
    pytest.mark.skipif(not shutil.which("pdftoppm"), reason="needs pdftoppm"),
    pytest.mark.skipif(not shutil.which("zbarimg"), reason="needs zbarimg"),
]


@pytest.fixture(scope="module")
def chain(tmp_path_factory):
    root = tmp_path_factory.mktemp("bdk")
    with Btcd(root / "btcd", FAUCET) as btcd:
        btcd.mine(450)  # Taproot is active from block 432 on
        with CoreDouble(btcd) as core, ElectrumX(root / "electrumx", core, throttles=False) as electrum:
            yield SimpleNamespace(btcd=btcd, electrum=electrum, server=f"tcp://127.0.0.1:{electrum.port}")


@pytest.fixture(scope="module")
def at_client(tmp_path_factory):
    """Return a function that gives the options for a shape's wallet, at a client that has it."""

    @cache
    def options(shape):
        root = tmp_path_factory.mktemp("client")
        (root / "backup.json").write_bytes(file_of(shape))
        recovered(root, "client", "client", root / "backup.json")
        return "--wallet", wallet_in(file_of(shape)).charter.name, "--datadir", str(datadir_in(root).root)

    return options


@pytest.fixture(scope="module")
def envelope(tmp_path_factory, at_client):
    """Return a function that gives a folder with only a shape's scanned pages, the script and its word list."""

    @cache
    def folder(shape):
        printed, kept = tmp_path_factory.mktemp("printed"), tmp_path_factory.mktemp("kept")
        assert run(["backup", "show", "--sheet", str(printed / "sheet.html"), *at_client(shape)]) == 0
        offline = ["--disable-background-networking", "--host-resolver-rules=MAP * ~NOTFOUND"]
        chromium = [
            "chromium",
            "--headless",
            "--no-sandbox",
            f"--user-data-dir={printed / 'profile'}",
            *offline,
        ]
        command = [*chromium, "--print-to-pdf=sheet.pdf", "sheet.html"]
        subprocess.run(command, cwd=printed, check=True, capture_output=True)
        for name in ("leave.py", "english.txt"):
            shutil.copy(printed / name, kept)
        # zbar can miss one code of a full page, and the script then asks for another resolution.
        for dpi in ("300", "250", "400"):
            pages = ["-f", "2", printed / "sheet.pdf", kept / "page"]  # the first has no code
            subprocess.run(["pdftoppm", "-r", dpi, "-gray", *pages], check=True)
            typed(kept, "zbarimg", png="pgm")
            scanned = (kept / "scanned.txt").read_text()
            if all(code in scanned for code in codes_in(file_of(shape))):
                break
        return kept

    return folder


def typed(folder, start, *, secrets="", is_checked=True, **values):
    """Run the guide's one command that starts so. Its `python3` has only BDK."""
    [command] = re.findall(rf"^    \$ ({re.escape(start)}.*)$", GUIDE, re.MULTILINE)
    for name, value in values.items():
        command = command.replace(name, str(value))
    environment = {"PATH": f"{BDK / 'bin'}:/usr/bin:/bin"}
    done = subprocess.run(
        command,
        shell=True,
        cwd=folder,
        env=environment,
        input=secrets,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0 or not is_checked, done.stderr
    return done


def sweep(chain, jobs, gap):
    """Fund the wallet of each (folder, shape, path), and have BDK move all coins by `public.txt` and `private.txt`."""
    btcd, places = chain.btcd, (WalletPath(0, 0), WalletPath(0, gap), WalletPath(1, 3))
    addresses = {shape: list(map(wallet_in(file_of(shape)).public.address, places)) for _, shape, _ in jobs}
    funded = {shape: {btcd.give(address, 1_000_000) for address in addresses[shape]} for shape in addresses}
    btcd.mine(LOCK_BLOCKS)
    chain.electrum.await_height(btcd("getblockcount"))

    def send(job):
        folder, shape, path = job
        (folder / "sweep.py").write_text(PROGRAM.replace("GAP_LIMIT = 1000", f"GAP_LIMIT = {gap}"))
        drafted = typed(folder, "python3 sweep.py draft", SERVER=chain.server, ADDRESS=MINER, PATH=path)
        assert f"first address: {addresses[shape][0]}" in drafted.stderr
        assert f"sat to {MINER}" in typed(folder, "python3 sweep.py sign").stderr
        return typed(folder, "python3 sweep.py send", SERVER=chain.server).stdout.strip()

    with ThreadPoolExecutor(len(jobs)) as pool:  # ElectrumX delays each short reply by a second
        txids = list(pool.map(send, jobs))
    btcd.mine(1)
    for (_, shape, path), txid in zip(jobs, txids, strict=True):
        spend = btcd("getrawtransaction", txid, 1)
        assert spend["confirmations"] == 1
        assert {coin["txid"] for coin in spend["vin"]} == funded[shape]
        assert {len(coin["txinwitness"]) > 1 for coin in spend["vin"]} == {path > 0}


def test_the_sweeping_python_has_no_assent(tmp_path):
    done = subprocess.run(
        [BDK / "bin/python3", "-c", "import assent"], cwd=tmp_path, env={}, capture_output=True, check=False
    )
    assert b"No module named 'assent'" in done.stderr


@pytest.mark.parametrize("shape", SPENDERS)
def test_a_scanned_sheet_gives_the_public_descriptors(envelope, shape):
    typed(envelope(shape), "python3 leave.py scanned.txt --public")
    assert (
        same_wallet(wallet_in(file_of(shape)).public, (envelope(shape) / "public.txt").read_text(), 1) is None
    )


def turns():
    """Divide the cases so that no wallet is swept twice at once. The two reshared shapes are one wallet."""
    by_wallet = {}
    for shape, signers in CASES:
        by_wallet.setdefault(shape.removesuffix("-twice"), []).append((shape, signers))
    return [list(filter(None, turn)) for turn in zip_longest(*by_wallet.values())]


@pytest.mark.parametrize("cases", turns())
def test_bdk_sweeps_each_shape_by_each_path_from_a_scanned_sheet(chain, envelope, cases):
    jobs = []
    for shape, signers in cases:
        folder, path = envelope(shape), SPENDERS[shape][signers]
        typed(folder, "python3 leave.py scanned.txt --public")
        said = typed(folder, "python3 leave.py scanned.txt >", secrets=secrets_of(signers)).stderr
        assert f"Spend by path {path}:" in said
        jobs.append((folder, shape, path))
    sweep(chain, jobs, gap=100)  # the next test has the guide's gap limit


def test_an_heir_spends_by_the_plain_descriptor_which_bdk_cannot_without_it(
    chain, at_client, tmp_path, capsys
):
    options = at_client("cosigned")
    capsys.readouterr()
    assert run(["wallet", "show", "--format", "core", *options[2:]]) == 0
    (tmp_path / "public.txt").write_text(capsys.readouterr().out)
    (tmp_path / "sweep.py").write_text(PROGRAM)
    assert (
        "DescriptorError"
        in typed(tmp_path, "python3 sweep.py draft", is_checked=False, SERVER=chain.server).stderr
    )

    assert run(["descriptor", "--plain", *options]) == 0
    plain = capsys.readouterr().out
    (tmp_path / "public.txt").write_text(plain)
    (tmp_path / "private.txt").write_text(re.sub("#.*", "", plain.replace(HEIR_XPUB, XPRVS["heir"])))
    sweep(chain, [(tmp_path, "cosigned", SPENDERS["cosigned"]["heir"])], gap=1000)
