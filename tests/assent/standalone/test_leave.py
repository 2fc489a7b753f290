# tier: all
"""`leave.py` gives the keys of every shape of wallet that today's nodes make, from any text that holds its backup."""

import ast
import json
import re
import sys
import textwrap
from pathlib import Path

import pytest
from e2e.terminals import Terminal
from msgspec import msgpack
from worlds.leaving import (
    CASES,
    HEIR_ORIGIN,
    HEIR_XPUB,
    SPENDERS,
    Kit,
    assert_spends,
    codes_in,
    file_of,
    neutered,
    secret_of,
    secrets_of,
    wallet_in,
)
from worlds.mainnet import Mainnet
from worlds.nodes import OPEN
from worlds.seeded import SeededNodeWorld, seed_of

from assent._client.backups.leaving_files import leaving_files, script_sha256
from cluster.devices.backup_sheet import sheet_html
from cluster.protocol.wallets.backup_codes import QR_PART_BYTES, split
from cluster.protocol.wallets.charter import LeafPlan
from cluster.protocol.wallets.scheme_table import _IMPLEMENTATIONS
from taproot import same_wallet
from taproot.wallet import DEFAULT_GAP_LIMIT

ROOT = Path(__file__).parents[3]
SOURCE = leaving_files()["leave.py"].decode()
TWO = secrets_of("node0 node1")


@pytest.fixture
def kit(tmp_path):
    return Kit.written(tmp_path)


@pytest.mark.parametrize("shape", SPENDERS)
def test_the_codes_of_every_shape_give_its_key(kit, shape):
    file = file_of(shape)
    signers, path = next(iter(SPENDERS[shape].items()))
    assert_spends(kit.run("\n".join(codes_in(file)), secrets_of(signers)), file, path)


@pytest.mark.parametrize(("shape", "signers"), CASES)
def test_the_file_of_every_shape_gives_the_keys_of_each_path(kit, shape, signers):
    assert_spends(kit.run(file_of(shape), secrets_of(signers)), file_of(shape), SPENDERS[shape][signers])


class SeededMainnet(Mainnet):
    backup = SeededNodeWorld.backup
    listed = 1

    def _secrets(self, name, index):
        return seed_of(name).keys("mainnet").secrets(index)


def test_a_mainnet_wallet_gets_xprvs(kit):
    world = SeededMainnet(OPEN)
    world.make_wallet()
    done = kit.run(world.backup(), TWO)
    assert_spends(done, world.backup())
    assert done.stdout.startswith("tr(xprv")


def test_only_the_keys_that_a_spend_needs_are_printed(kit):
    done = kit.run(file_of("leaves"), secrets_of("node0 node1 node2 heir"))
    assert [line.count("tprv") for line in done.stdout.splitlines()] == [1, 1]


def test_a_leaf_with_another_wallets_key_says_to_empty_that_too(kit):
    assert "also the key of wallet vault" in kit.run(file_of("leaves"), TWO).stderr


def test_new_shares_of_a_leafs_wallet_are_not_taken_for_the_main_wallets(kit):
    world = SeededNodeWorld()
    other = {"wallet": world.wallet.wallet_id, "thresh_pk": world.wallet.public.key.key.public_key}
    world.t, world.leaves = 3, (LeafPlan("other", "frost", (), 2, older=5, **other),)
    world.make_wallet(1, "strict")
    world.settle(6_000)
    world.change_nodes(world.node_edits("node0", world.new_node("office")), OPEN, "node0", "node1", "node2")
    file = world.backup(wallet="strict")
    assert_spends(kit.run(file, secrets_of("office node1")), file, path=1)
    assert "needs 3 signers" in kit.run(file, secret_of("node0"), "--check").stderr
    assert "not among the newest signers" in kit.run(file, secret_of("office"), "--check").stderr


def test_a_cosigners_key_keeps_its_origin_so_that_its_device_can_sign(kit):
    assert HEIR_ORIGIN + HEIR_XPUB in kit.run(file_of("cosigned"), TWO).stdout


def test_a_channel_wallet_is_explained_and_others_are_not(kit):
    assert "Close every channel with Assent" in kit.run(file_of("channels"), TWO).stderr
    said = kit.run(file_of("frost"), TWO).stderr
    assert "CHANNEL WALLET" not in said
    assert "If coins are missing, scan again with 20,000" in said
    assert f"from January 2026 with a gap limit of at least {DEFAULT_GAP_LIMIT}" in said


@pytest.mark.parametrize(
    ("shape", "signer"), [("frost", "node1"), ("reshared", "new1"), ("tree", "node2"), ("cosigned", "heir")]
)
def test_a_check_prints_only_public_descriptors(kit, shape, signer):
    done = kit.run(file_of(shape), secret_of(signer), "--check")
    assert done.returncode == 0, done.stderr
    assert same_wallet(wallet_in(file_of(shape)).public, done.stdout, 1) is None
    assert "prv" not in done.stdout + done.stderr.replace("xprv", "")


def test_public_descriptors_need_no_phrase(kit):
    done = kit.run(file_of("cosigned"), "", "--public")
    assert done.stdout == neutered(kit.run(file_of("cosigned"), TWO).stdout)


def _lines(codes):
    return "".join(f"{code}\n" for code in codes)


def _wrapped(codes, **options):
    return "\n".join(textwrap.fill(code, 23, **options) for code in codes)


SCANS = {
    "zbar": lambda codes: _lines(f"QR-Code:{code}" for code in codes) + "scanned 7 barcode symbols\n",
    "no line ends": lambda codes: "".join(f"QR-Code:{code}" for code in codes),
    "a mail": lambda codes: f"Grüße\n{_wrapped(codes[::-1], subsequent_indent='> ')}\nSent from my phone",
    "quoted-printable": lambda codes: _wrapped(codes).replace("\n", "=\r\n"),
    "Notepad": lambda codes: _lines(codes).replace("\n", "\r\n").encode("utf-8-sig"),
    "PowerShell": lambda codes: _lines(codes).encode("utf-16"),
    "UTF-16 without a mark": lambda codes: _lines(codes).encode("utf-16-be"),
    "JSON": lambda codes: json.dumps({"scans": codes}).replace("/", "\\/"),
    "a table in lower case": lambda codes: _lines(f"2027-01-03,{code.lower()},qr" for code in codes),
    "repeated and cut scans": lambda codes: _lines([codes[0][:100], *codes[::-1], *codes]),
    "no acknowledgements": lambda codes: _lines(code for code in codes if "/ACKS/" not in code),
    "a part of an unknown series": lambda codes: _lines([*split("ASSENT1/LATER", bytes(900))[1:], *codes]),
    "notes": lambda codes: _lines([*codes, *split("ASSENT1/NOTES", b"a note")]),
}


@pytest.mark.parametrize("form", SCANS)
def test_codes_are_found_in_whatever_a_scanner_saves(kit, form):
    assert_spends(kit.run(SCANS[form](codes_in(file_of("frost"))), TWO), file_of("frost"))


def test_the_sheets_own_file_serves_as_a_backup(kit):
    assert_spends(kit.run(sheet_html(file_of("frost"), script_sha256()), TWO), file_of("frost"))


def test_printouts_of_different_dates_can_be_scanned_into_one_file(kit):
    scanned = _lines([*codes_in(file_of("reshared-twice")), *codes_in(file_of("reshared"))])
    assert_spends(kit.run(scanned, secrets_of("office new1 node0")), file_of("reshared"))
    assert "needs 3 signers" in kit.run(scanned, secret_of("office"), "--check").stderr


def test_a_file_may_have_unknown_fields_and_be_saved_by_another_program(kit):
    fields = json.loads(file_of("reshared")) | {"later": [{"é": 1}]}
    saved = (
        json.dumps(fields, sort_keys=True, indent=1, ensure_ascii=False)
        .replace("\n", "\r\n")
        .encode("utf-16")
    )
    assert_spends(kit.run(saved, secrets_of("new1 node2")), file_of("reshared"))


def test_an_odd_field_in_a_charters_tail_is_ignored(kit):
    fields = json.loads(file_of("frost"))
    charter = msgpack.encode([*msgpack.decode(bytes.fromhex(fields["charter"])), [[7, b"x"]]])
    encoded = msgpack.encode([1, b"", charter, bytes.fromhex(fields["recovery_data"]), [], []])
    assert_spends(kit.run(_lines(split("ASSENT1", encoded)), TWO), file_of("frost"))


TYPINGS = {
    "numbered": lambda words: " ".join(f"{at}. {word}" for at, word in enumerate(words, 1)),
    "capitals and commas": lambda words: ", ".join(words).upper(),
    "abbreviated": lambda words: " ".join(word[:4] for word in words),
    "a word a line": "\r\n".join,
    "columns": lambda words: "\n".join(f"{i + 1}) {words[i]}\t{i + 13}) {words[i + 12]}" for i in range(12)),
    "no-break spaces": "\N{NO-BREAK SPACE}".join,
}


@pytest.mark.parametrize("form", TYPINGS)
def test_phrases_are_read_as_people_type_them(kit, form):
    typed = "\n\n".join(TYPINGS[form](secret_of(signer).split()) for signer in ("node0", "node2"))
    encoding = "utf-16" if form == "a word a line" else "utf-8-sig"
    assert_spends(kit.run(file_of("frost"), typed.encode(encoding)), file_of("frost"))


def test_a_terminal_hides_the_words_and_asks_again_after_a_mistake(kit):
    terminal = Terminal(program=kit.command(file_of("frost")))
    first, second = secret_of("node0"), secret_of("node1").split()
    terminal.see("only if this computer is offline")
    terminal.answer("phrase 1, from word 1: ", first)
    terminal.answer("phrase 2, from word 1: ", first)
    terminal.see("phrase 2 is the same as phrase 1")
    terminal.answer("phrase 2, from word 1: ", " ".join(second[:10]))
    terminal.answer("phrase 2, from word 11: ", " ".join(second[10:]))
    assert terminal.end() == 0
    printed = _lines(re.findall(r"^tr\(tprv.*", terminal.screen, re.MULTILINE))
    assert same_wallet(wallet_in(file_of("frost")).public, neutered(printed), 1) is None
    assert first[:20] not in terminal.screen
    assert " ".join(second[:3]) not in terminal.screen


@pytest.mark.parametrize("options", [[], ["--check"]])
def test_no_mistake_on_a_terminal_leaves_the_next_words_to_the_shell(kit, options):
    terminal = Terminal(program=[*kit.command(file_of("one-of-two")), *options])
    words = secret_of("node1").split()
    terminal.answer("from word 1: ", " ".join(words[:2]))
    terminal.answer("from word 3: ", "zzzz")
    terminal.see("word 3 of phrase 1 is not on the BIP 39 list")
    terminal.answer("from word 1: ", "")
    terminal.answer("from word 1: ", " ".join(words[:2]))
    terminal.answer("from word 3: ", "")
    terminal.answer("from word 3: ", " ".join(words[2:]))
    assert terminal.end() == 0


def test_a_terminal_says_when_the_phrases_suffice_for_a_leaf_and_only_then_ends_at_enter(kit):
    terminal = Terminal(program=kit.command(file_of("tree")))
    terminal.answer("phrase 1, from word 1: ", secret_of("node0"))
    terminal.answer("phrase 2, from word 1: ", "")
    terminal.see("needs 2, and got 1")
    terminal.answer("phrase 2, from word 1: ", secret_of("node1"))
    terminal.see("suffice to spend by path 1: .*Press Enter to end")
    terminal.answer("phrase 3, from word 1: ", "")
    assert terminal.end() == 0
    assert "Spend by path 1:" in terminal.screen


@pytest.mark.parametrize("shape", ["frost", "tree", "reshared", "reshared-twice", "made-after-resharing"])
def test_a_check_prints_the_share_epoch_of_the_sheet(kit, shape):
    epoch = re.search(r"\(shares (\d+)\)", sheet_html(file_of(shape), ""))[1]
    assert f"share epoch {epoch}. Compare" in kit.run(file_of(shape), secret_of("node0"), "--check").stderr


WATCHED = """
import os, runpy, sys
def watch(event, arguments):
    is_write = event == "open" and arguments[2] & (os.O_WRONLY | os.O_RDWR | os.O_CREAT)
    if is_write or event.startswith(("socket.", "subprocess.", "os.system", "os.exec", "ctypes.")):
        print("forbidden", event, file=sys.stderr)
sys.addaudithook(watch)
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
"""


def test_the_script_opens_no_socket_and_writes_no_file(kit, monkeypatch):
    python, *_, script, backup = kit.command(file_of("frost"))
    monkeypatch.setattr(kit, "command", lambda _: [python, "-I", "-S", "-B", "-c", WATCHED, script, backup])
    done = kit.run(b"", TWO)
    assert done.returncode == 0
    assert "forbidden" not in done.stderr


def test_the_script_is_for_python_3_9_and_its_standard_library():
    nodes = list(ast.walk(ast.parse(SOURCE, feature_version=(3, 9))))
    modules = {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    modules |= {node.module for node in nodes if isinstance(node, ast.ImportFrom)}
    assert {module.partition(".")[0] for module in modules} <= sys.stdlib_module_names - {"socket", "os"}


def test_nothing_imports_the_script():
    assert not (ROOT / "assent/standalone/__init__.py").exists()
    importing = re.compile(rb"import .*\bstandalone\b|assent\.standalone")
    assert [file for file in (ROOT / "assent").rglob("*.py") if importing.search(file.read_bytes())] == []


def test_the_script_knows_every_scheme_and_the_size_of_a_code():
    assert [scheme for scheme in _IMPLEMENTATIONS if f'"{scheme}"' not in SOURCE] == []
    assert f"\nCODE_BYTES = {QR_PART_BYTES} " in SOURCE


def test_the_manual_has_the_scripts_hash():
    guide = (ROOT / "docs/guides/leave-assent.md").read_text()
    assert f"{script_sha256()}  leave.py" in guide, "run `make docs`"
