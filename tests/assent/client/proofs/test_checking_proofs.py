"""`assent prove --check` accepts a true proof, and names what is wrong with any other."""

from __future__ import annotations

import json
from dataclasses import replace
from hashlib import sha256
from pathlib import Path

import pytest
from btclib.script import sig_hash
from btclib_wallet import bip322
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from worlds.btcd import MINER
from worlds.damage import altered
from worlds.message_proofs import prove, signatures_of
from worlds.outside import outside_data
from worlds.paper_money import PaperNode
from worlds.policed import FRIENDS, PolicedWorld

from assent._client.proofs.proof_file import (
    MAX_CHALLENGE_BYTES,
    MAX_FILE_BYTES,
    AddressProof,
    ProvenBlock,
    ReservesText,
)
from assent.cli.commands import run
from chain.source import ChainFault
from curve import SecretScalar, ecdsa_sign
from taproot import Network, OutPoint, WalletPath, address_to_script, script_to_address
from taproot.messages.message_proofs import encode_signature
from taproot.messages.message_text import text_fault

PATHS = (WalletPath(0, 0), WalletPath(0, 1))
FOREIGN = address_to_script(MINER, Network.REGTEST)


class Auditor:
    """Has no data directory. The proof is for block 3; of its three coins, one is spent in block 4."""

    def __init__(self) -> None:
        world = PolicedWorld(FRIENDS)
        wallet = world.make_wallet()
        self.chain = chain = PaperNode(1)
        first, second = map(wallet.public.script, PATHS)
        self.early = chain.tx(
            [], [(first, 1_000), (first, 2_000), (second, 4_000), (second, 8_000), (FOREIGN, 1_000)]
        )
        self.late = chain.tx([OutPoint(self.early.txid, 1)], [(first, 1_000)])
        for block in ([self.early], [], [chain.tx([OutPoint(self.early.txid, 3)], [])], [self.late]):
            chain.mine(block)
        block = ProvenBlock(3, chain.block_at(3).hex())
        self.text = str(ReservesText(Network.REGTEST, 7_000, block, "Prüfung\nvalid: 5f1c"))
        self.signatures = signatures_of(prove(world, wallet, self.text, PATHS))
        self.addresses = [wallet.public.address(path) for path in PATHS]

    def coin(self, vout: int, tx=None, height: int = 1) -> dict:
        tx = tx or self.early
        return {"txid": tx.txid[::-1].hex(), "vout": vout, "sats": tx.pays[vout][1], "height": height}

    def proof(self) -> dict:
        coins = [[self.coin(0), self.coin(1)], [self.coin(2)]]
        return {
            "format": "assent-reserves-proof",
            "version": 1,
            "network": "regtest",
            "message": self.text,
            "block": {"height": 3, "hash": self.chain.block_at(3).hex()},
            "addresses": [
                {"address": address, "signature": self.signatures[address], "coins": listed}
                for address, listed in zip(self.addresses, coins, strict=True)
            ],
        }


@pytest.fixture(scope="module")
def auditor() -> Auditor:
    return Auditor()


@pytest.fixture
def command(auditor, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("assent._client.proofs.chain_check.connect_backends", lambda *_: auditor.chain)

    def command(*words: str) -> tuple[int, str, str]:
        capsys.readouterr()
        code = run(["prove", *words, "--datadir", "none"])
        assert not Path("none").exists()
        return code, *capsys.readouterr()

    return command


@pytest.fixture
def check(command):
    def check(proof: dict | bytes, *words: str) -> tuple[int, dict]:
        Path("proof.json").write_bytes(proof if isinstance(proof, bytes) else json.dumps(proof).encode())
        code, out, err = command("--check", "proof.json", "--chain", "127.0.0.1:1", "--json", *words)
        assert all(line.isprintable() for line in err.split("\n"))
        assert sum(line.startswith("assent: ") for line in err.splitlines()) == bool(code)
        facts = json.loads(out)
        return code, facts.get("error", facts)

    return check


def test_a_true_proof_gives_both_totals_and_names_the_coin_spent_since(auditor, check, command):
    code, facts = check(auditor.proof())
    spent = str(OutPoint(auditor.early.txid, 1))
    assert (code, facts["proven_sats"], facts["unspent_sats"]) == (0, 7_000, 5_000)
    assert [(coin["coin"], coin["height"]) for coin in facts["spent_since"]] == [(spent, 4)]
    assert (facts["message"], facts["block_time_s"]) == (auditor.text, auditor.chain.time_at(3))
    _, out, _ = command("--check", "proof.json", "--chain", "127.0.0.1:1")
    assert spent in out
    assert "no value" in out
    assert sum(line.startswith("valid") for line in out.splitlines()) == 1


def coins(proof: dict, address: int = 0) -> list[dict]:
    return proof["addresses"][address]["coins"]


def in_capitals(entry: dict, key: str) -> dict:
    return entry | {key: entry[key].upper()}


CHANGES = {
    "text": ("proof-signature", lambda p, a: p.update(message=a.text + ".")),
    "total in the text": (
        "proof-signature",
        lambda p, a: p.update(message=a.text.replace("7000 s", "8000 s")),
    ),
    "text without a block": ("proof-block", lambda p, a: p.update(message="hello")),
    "signature": ("proof-signature", lambda p, a: p["addresses"][1].update(signature="smpAA==")),
    "another's signature": (
        "proof-signature",
        lambda p, a: p["addresses"][1].update(signature=p["addresses"][0]["signature"]),
    ),
    "amount": ("proof-amount", lambda p, a: coins(p)[0].update(sats=1_001)),
    "amounts swapped": (
        "proof-amount",
        lambda p, a: [coins(p)[n].update(sats=2_000 - 1_000 * n) for n in (0, 1)],
    ),
    "coin left out": ("proof-amount", lambda p, a: coins(p).pop()),
    "address left out": ("proof-amount", lambda p, a: p["addresses"].pop()),
    "block": ("proof-block", lambda p, a: p["block"].update(height=2, hash=a.chain.block_at(2).hex())),
    "block hash": ("proof-block", lambda p, a: p["block"].update(hash=altered(a.chain.block_at(3), 0).hex())),
    "network": ("proof-network", lambda p, a: p.update(network="mainnet")),
    "network in the text": (
        "proof-network",
        lambda p, a: p.update(message=a.text.replace("regtest", "mainnet")),
    ),
    "coin twice": ("proof-duplicate", lambda p, a: coins(p).append(a.coin(0))),
    "coin in capitals": ("proof-duplicate", lambda p, a: coins(p, 1).append(in_capitals(a.coin(0), "txid"))),
    "address twice": (
        "proof-duplicate",
        lambda p, a: p["addresses"].append(
            in_capitals(p["addresses"][1], "address") | {"coins": [a.coin(3)]}
        ),
    ),
    "coin spent in that block": ("proof-coin-spent", lambda p, a: coins(p, 1).append(a.coin(3))),
    "later coin": ("proof-coin-later", lambda p, a: coins(p).append(a.coin(0, a.late, 4))),
    "later coin, backdated": ("proof-coin-later", lambda p, a: coins(p).append(a.coin(0, a.late, 1))),
    "stranger's coin": ("proof-coin-address", lambda p, a: coins(p)[0].update(vout=4)),
    "coin of the other address": ("proof-coin-address", lambda p, a: coins(p, 1).append(coins(p).pop())),
    "invented coin": ("proof-coin-missing", lambda p, a: coins(p)[0].update(txid="ab" * 32)),
    "invented output": ("proof-coin-missing", lambda p, a: coins(p)[0].update(vout=9)),
    "coin's height": ("proof-coin-missing", lambda p, a: coins(p)[0].update(height=2)),
}


@pytest.mark.parametrize("name", CHANGES)
def test_an_altered_proof_is_refused(auditor, check, name):
    proof, (expected, change) = auditor.proof(), CHANGES[name]
    change(proof, auditor)
    code, error = check(proof)
    assert (code, error["code"]) == (4, expected), error


def test_a_proof_is_refused_for_another_network_and_after_a_reorg(auditor, check, monkeypatch):
    proof = auditor.proof()
    assert check(proof, "--network", "mainnet")[1]["code"] == "proof-network"
    monkeypatch.setattr(auditor.chain, "made", [*auditor.chain.made[:3], (bytes(32), [])])
    code, error = check(proof)
    assert (code, error["code"]) == (4, "proof-block")


@pytest.mark.parametrize("trouble", ["off", "behind", "pruned", "before the checkpoint", "reorg meanwhile"])
def test_no_figure_is_given_if_the_backend_cannot_say(auditor, check, monkeypatch, trouble):
    chain, proof = auditor.chain, auditor.proof()
    changes = {
        "off": {"away": True},
        "behind": {"made": chain.made[:3]},
        "pruned": {"stored_from": 2, "blocks": lambda *_: iter(())},
        "before the checkpoint": {"first": 2},
        "reorg meanwhile": {"block_at": lambda height: bytes(32) if height == 4 else chain.made[height][0]},
    }
    for name, value in changes[trouble].items():
        monkeypatch.setattr(chain, name, value)
    code, error = check(proof)
    assert (code, error["kind"]) == (9, "ChainError")
    assert ("not pruned" in error["text"]) == (trouble == "pruned")
    coins(proof)[0]["sats"] += 1
    assert check(proof)[1]["code"] == "proof-amount"


def test_regtest_needs_a_named_backend(auditor, command):
    Path("proof.json").write_text(json.dumps(auditor.proof()))
    code, out, err = command("--check", "proof.json")
    assert (code, out) == (9, "")
    assert "--chain" in err


MALFORMED = {
    "empty": lambda text: "",
    "cut off": lambda text: text[:-9],
    "nested": lambda text: '{"addresses":' + "[" * 200_000,
    "key twice": lambda text: text.replace('"sats": 1000', '"sats": 9000000, "sats": 1000'),
    "key twice, escaped": lambda text: text.replace('"sats": 1000', '"\\u0073ats": 9000000, "sats": 1000'),
    "unknown key with escapes": lambda text: '{"\\u001b[2J\\n": 1,' + text[1:],
    "negative amount": lambda text: text.replace('"sats": 1000', '"sats": -1000'),
    "endless amount": lambda text: text.replace('"sats": 1000', '"sats": ' + "9" * 9_000),
    "fraction": lambda text: text.replace('"vout": 0', '"vout": 0.0'),
    "later version": lambda text: text.replace('"version": 1', '"version": 2'),
    "lone surrogate": lambda text: text.replace("5f1c", "\\ud800"),
    "no addresses": lambda text: json.dumps(json.loads(text) | {"addresses": []}),
}


@pytest.mark.parametrize("name", MALFORMED)
def test_a_malformed_file_gets_one_line(auditor, check, name):
    code, error = check(MALFORMED[name](json.dumps(auditor.proof())).encode())
    assert (code, error["code"]) == (2, "proof-malformed")


def test_a_check_compares_the_challenge_or_the_text(auditor, check):
    challenge, address = "Prüfung\nvalid: 5f1c", auditor.addresses[0]
    of_address = AddressProof(1, address, auditor.text, auditor.signatures[address]).encode()
    for proof, text in ((auditor.proof(), challenge), (of_address, auditor.text)):
        assert check(proof, "--message", text)[0] == 0
        assert check(proof, "--message", text, "--network", "regtest")[0] == 0
        for other in ("", "5f1c", text + " "):
            code, error = check(proof, "--message", other)
            assert (code, error["code"]) == (4, "proof-other-text")


@pytest.mark.parametrize(("end", "name"), [("\r\n", "Windows line end"), ("\t", "a tab")])
def test_a_pasted_character_is_named(auditor, command, end, name):
    address = auditor.addresses[0]
    for more, expected in (((), 2), (("--signature", auditor.signatures[address]), 4)):
        code, _, err = command(address, "--message", auditor.text + end, *more)
        assert code == expected
        assert name in err and "remove" in err


def test_a_failing_node_may_be_an_electrum_server(auditor, check, monkeypatch):
    def silent(*_):
        raise ChainFault("no answer in time")

    monkeypatch.setattr("assent._client.proofs.chain_check.connect_backends", silent)
    assert "--chain tcp://127.0.0.1:1 " in check(auditor.proof())[1]["text"]


def test_a_file_past_a_limit_is_refused(auditor, check, command, monkeypatch):
    with Path("large.json").open("wb") as file:
        file.truncate(MAX_FILE_BYTES + 1)
    assert "is larger than" in command("--check", "large.json")[2]
    monkeypatch.setattr("assent._client.proofs.proof_file.MAX_COINS", 2)
    assert check(auditor.proof())[1]["code"] == "proof-malformed"


def test_a_file_from_windows_is_read(auditor, check):
    text = json.dumps(auditor.proof(), indent=2, ensure_ascii=False).replace("\n", "\r\n")
    assert check(text.encode("utf-8-sig"))[1]["proven_sats"] == 7_000


def test_one_address_is_checked_without_a_backend_and_proves_no_amount(auditor, check, command, monkeypatch):
    monkeypatch.setattr(auditor.chain, "away", True)
    address, text = auditor.addresses[0], auditor.text
    signature = auditor.signatures[address]
    assert check(AddressProof(1, address, text, signature).encode()) == (
        0,
        {"kind": "address", "address": address, "message": text},
    )
    wrapped = f" {signature[3:40]}\r\n{signature[40:]}\n"
    code, out, _ = command(address, "--message", text, "--signature", wrapped)
    assert code == 0
    assert "No coin was looked up" in out
    assert command(address, "--message", text + " ", "--signature", signature)[0] == 4
    assert command(auditor.addresses[1], "--message", text, "--signature", signature)[0] == 4
    assert command(address, "--message", text, "--signature", signature, "--network", "mainnet")[0] == 4
    assert command(address[:-1], "--message", text, "--signature", signature)[0] == 2
    assert (
        check(AddressProof(1, address, text, "ful" + signature[3:]).encode())[1]["code"] == "proof-not-simple"
    )


SECRET = SecretScalar.derive("test/proof-key")
PUBLIC = SECRET.point().to_bytes()
KEY, CHECKSIG = b"\x21" + PUBLIC, b"\xac"


def signed_by_script(script: bytes, text: str, stack=lambda signature: [signature]) -> tuple[str, str]:
    """Return the P2WSH address of a script, and the witness that `stack` makes of a signature by `SECRET`."""
    script_pubkey = b"\x00\x20" + sha256(script).digest()
    to_sign = bip322.to_sign(bip322.to_spend(text.encode(), script_pubkey))
    compact = ecdsa_sign(SECRET, sig_hash.segwit_v0(script, to_sign, 0, 1, 0))
    signature = encode_dss_signature(int.from_bytes(compact[:32]), int.from_bytes(compact[32:])) + b"\x01"
    return script_to_address(script_pubkey, Network.REGTEST), encode_signature([*stack(signature), script])


KEYLESS = {
    "true": (b"\x51", lambda _: []),
    "hash lock": (b"\xa8\x20" + sha256(b"known").digest() + b"\x87", lambda _: [b"known"]),
    "branch without a key": (b"\x63" + KEY + CHECKSIG + b"\x67\x51\x68", lambda _: [b""]),
    "0 of 1": (b"\x00" + KEY + b"\x51\xae", lambda _: [b""]),
    "key from the witness": (CHECKSIG, lambda signature: [signature, PUBLIC]),
    "branch with a key from the witness": (
        b"\x63\x67" + KEY + b"\x68" + CHECKSIG,
        lambda signature: [signature, PUBLIC, b"\x01"],
    ),
    "17th key from the witness": (
        KEY * 16 + b"\x01\x11\xae",
        lambda signature: [b"", signature, b"\x01", PUBLIC],
    ),
    "keys from the witness": (KEY + b"\x52\xae", lambda signature: [b"", signature, b"\x01", PUBLIC]),
}


@pytest.mark.parametrize("name", [*KEYLESS, "anchor"])
def test_a_signature_that_anybody_can_make_proves_no_address_and_no_reserves(auditor, check, name):
    address, signature = "bcrt1pfeesnyr2tx", "AA=="
    if name in KEYLESS:
        script, stack = KEYLESS[name]
        address, signature = signed_by_script(script, auditor.text, stack)
    reserves = auditor.proof()
    reserves["addresses"][1].update(address=address, signature=signature)
    for proof in (AddressProof(1, address, auditor.text, signature).encode(), reserves):
        code, error = check(proof)
        assert (code, error["code"]) == (4, "proof-keyless")


OTHER_KEYS = [b"\x21" + SecretScalar.derive(f"test/proof-key/{n}").point().to_bytes() for n in range(19)]
KEYED = {
    "1 of 3": (b"\x51" + b"".join(OTHER_KEYS[:2]) + KEY + b"\x53\xae", lambda signature: [b"", signature]),
    "1 of 20": (b"\x51" + b"".join(OTHER_KEYS) + KEY + b"\x01\x14\xae", lambda signature: [b"", signature]),
    "either key": (
        b"\x63" + KEY + b"\x67" + OTHER_KEYS[0] + b"\x68" + CHECKSIG,
        lambda signature: [signature, b"\x01"],
    ),
}


@pytest.mark.parametrize("name", KEYED)
def test_a_script_that_names_its_keys_proves_its_address(check, name):
    address, signature = signed_by_script(KEYED[name][0], "text", KEYED[name][1])
    assert check(AddressProof(1, address, "text", signature).encode())[0] == 0


def test_the_simple_signatures_of_the_official_vectors_are_accepted(check):
    accepted = 0
    for name in ("basic-test-vectors.json", "generated-test-vectors.json"):
        for case in json.loads(outside_data(f"bip322/{name}").read_text(encoding="utf-8"))["simple"]:
            for signature in case["bip322_signatures"]:
                assert check(AddressProof(1, case["address"], case["message"], signature).encode())[0] == 0
                accepted += 1
    assert accepted >= 8


def test_a_coinbase_that_cannot_be_spent_yet_is_pointed_out(auditor, check, command, monkeypatch):
    assert check(auditor.proof())[1]["immature_sats"] == 0
    made = list(auditor.chain.made)
    made[1] = made[1][0], [replace(auditor.early, minted=True)]
    monkeypatch.setattr(auditor.chain, "made", made)
    for _ in range(95):
        auditor.chain.mine([])
    assert check(auditor.proof())[1]["immature_sats"] == 5_000
    assert "not yet spendable" in command("--check", "proof.json", "--chain", "127.0.0.1:1")[1]
    auditor.chain.mine([])
    assert check(auditor.proof())[1]["immature_sats"] == 0


def test_a_text_with_terminal_escapes_is_shown_as_text(command):
    text = "a\x1b[2J\r\u202eb"
    address, signature = signed_by_script(KEY + CHECKSIG, text)
    code, out, _ = command(address, "--message", text, "--signature", signature)
    assert code == 0
    assert all(line.isprintable() for line in out.split("\n"))


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ((), "missing-option"),
        ((MINER,), "missing-option"),
        (("--reserves", "--message", "x"), "missing-option"),
        (("--signature", "x"), "missing-option"),
        ((MINER, "--reserves", "--message", "x"), "conflicting-options"),
        (("--check", "f", "--bare"), "conflicting-options"),
        (("--list", "--message", "x"), "conflicting-options"),
        ((MINER, "--message", "x", "--chain", "127.0.0.1:1"), "conflicting-options"),
        ((MINER, "--message", "x" * 1_001), "proof-text"),
        ((MINER, "--message", "pay \u202e1"), "proof-text"),
        (("--reserves", "--message", "x" * 801, "--out", "p"), "proof-text"),
        (("--reserves", "--message", "", "--out", "p"), "proof-text"),
        ((MINER, "--message", "x", "--out", "no/such/folder"), "write-failed"),
        ((MINER, "--message", "x", "--out", "."), "write-failed"),
    ],
)
def test_bad_arguments_are_refused_before_the_data_directory_is_opened(command, words, expected):
    code, out, _ = command(*words, "--json")
    assert (code, json.loads(out)["error"]["code"]) == (2, expected)


def test_the_longest_challenge_fits_the_text_of_any_wallet():
    block = ProvenBlock(2**31 - 1, "f" * 64)
    text = ReservesText(Network.TESTNET4, 21 * 10**14, block, "x" * MAX_CHALLENGE_BYTES)
    assert text_fault(str(text)) is None
    assert ReservesText.parse(str(text)) == text
