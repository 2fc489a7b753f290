"""Real processes prove addresses and reserves, and other software and an auditor accept the proofs."""

from __future__ import annotations

import json
import shutil
import signal
import time
from collections.abc import Iterator

import bip322
import pytest
from btclib_wallet.bip322 import to_sign_psbt
from e2e.cosigner_process import expression
from msgspec.structs import replace
from worlds.btcd import MINER
from worlds.core_double import CoreDouble
from worlds.electrumx import ElectrumX, server
from worlds.provers import Provers, needs_btcd, provers
from worlds.waiting import eventually

import assent
from assent.cli.prove.proving import asking_of
from assent.demo.local_cluster import CLIENT, COORDINATOR, free_port
from cluster.process.device_connection import now
from taproot.messages.message_proofs import verify_message

pytestmark = [pytest.mark.ordered, needs_btcd]

BRIEFLY = ("--timeout", "1s")


@pytest.fixture(scope="module")
def firm(tmp_path_factory) -> Iterator[Provers]:
    with provers(tmp_path_factory.mktemp("provers"), clients=("second",)) as made:
        yield made


@pytest.fixture(scope="module")
def address(firm) -> str:
    return firm.client("receive").facts["address"]


@pytest.fixture(scope="module")
def funded(firm) -> None:
    """Three coins of 100,000 sat on two addresses."""
    first, second = (firm.client("receive").facts["address"] for _ in range(2))
    firm.fund([first, first, second], 100_000)


@pytest.fixture
def wallet(firm) -> Iterator[assent.Wallet]:
    passphrase, datadir = f"the passphrase of {CLIENT}", firm.cluster.datadir(CLIENT)
    with assent.Wallet.open(datadir, passphrase=passphrase, name="main") as opened:
        yield opened


def reserves(firm: Provers, challenge: str, name: str = "") -> tuple[str, ...]:
    return "--reserves", "--message", challenge, "--out", str(firm.root / f"{name or challenge}.json")


def accepted_by_rust(facts) -> bool:
    try:
        return (
            bip322.verify_simple_encoded(facts["address"], facts["message"], facts["signature"]) is not False
        )
    except Exception:  # it has its own error types
        return False


def test_an_empty_wallet_has_no_reserves(firm):
    assert firm.error("prove", *reserves(firm, "empty"), code=9)["code"] == "proof-no-coins"


def test_another_verifier_accepts_a_frost_proof_and_a_repeat_asks_nobody(firm, address):
    file, words = firm.root / "address.json", (address, "--message", "Prüfung 5f1c\nsecond line")
    signed = firm.prove(*words, "--out", str(file)).facts
    assert signed["signature"].startswith("smp")
    assert firm.audit(file).need()["address"] == address
    assert firm.client("prove", *words, "--out", str(file)).facts == signed
    bare = firm.client("prove", *words, "--bare").facts
    assert "smp" + bare["signature"] == signed["signature"]
    assert accepted_by_rust(bare)
    assert not accepted_by_rust(bare | {"message": "Prüfung 5f1c"})
    assert (
        firm.error("prove", address, "--message", "new", "--out", str(file), code=2)["code"] == "file-exists"
    )
    firm.settle()


def test_another_verifier_accepts_a_musig2_proof_and_a_leaf_is_warned_of(firm):
    firm.cluster.make_wallet("tree", 2, "--scheme", "musig2")
    words = (firm.client("receive", wallet="tree").facts["address"], "--message", "5f1c", "--bare")
    by_leaf = firm.prove(*words, by="bc", wallet="tree")
    assert not by_leaf.facts["by_key_path"]
    assert "key path needs a and b" in by_leaf.talk
    assert verify_message(words[0], "5f1c", by_leaf.facts["signature"])
    by_key = firm.prove(*words, "--again", by="ab", wallet="tree")
    assert "key path" not in by_key.talk
    assert accepted_by_rust(by_key.facts)
    assert firm.cluster.run(CLIENT, "prove", *words, passphrase=True).need() == by_key.facts


def test_a_foreign_address_is_refused(firm):
    mainnet = "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"
    assert firm.error("prove", MINER, "--message", "x", code=2)["code"] == "proof-foreign-address"
    assert "not for regtest" in firm.error("prove", mainnet, "--message", "x", code=2)["text"]
    at_node = firm.cluster.run("a", "prove", MINER, "--message", "x")
    assert (at_node.code, at_node.facts["error"]["code"]) == (3, "wrong-role")


def test_sign_gives_no_signature_for_a_bip_322_psbt(firm, address):
    psbt = to_sign_psbt(b"login", address)
    psbt.inputs[0].witness_utxo = psbt.inputs[0].non_witness_utxo.vout[0]
    file = firm.root / "message.psbt"
    file.write_bytes(psbt.serialize())
    done = firm.cluster.run(CLIENT, "sign", str(file), "--wallet", "main", passphrase=True)
    assert done.code == 4 and "policy-prevouts" in done.facts["error"]["text"], done
    firm.settle()


def withdrawn(request_id):
    confirmations = {"is_confirmed": True, "confirmed_by": ["a", "b", "c"], "unconfirmed_by": []}
    return {"request_ids": [request_id], **confirmations}


def test_a_proof_is_resumed_withdrawn_and_refused(firm, address):
    words = ("prove", address, "--message", "login")
    process = firm.begin(*words[1:])
    [request_id] = firm.waiting()
    assert firm.cluster.pending("a")[0]["expires_at_ms"] > (time.time() + 6 * 86_400) * 1_000
    process.send_signal(signal.SIGINT)
    assert "--withdraw" in firm.cluster.finish(process).talk
    waited = firm.client(*words, *BRIEFLY, code=5)
    assert waited.facts["request_ids"] == [request_id]
    assert waited.talk.count(f"assent approve {request_id[:16]}") == 1, waited.talk
    assert "verification number" in waited.talk
    assert firm.client(*words, "--withdraw").facts == withdrawn(request_id)
    firm.settle()
    assert firm.error(*words, "--withdraw", code=2)["code"] == "proof-not-waiting"
    process = firm.begin(*words[1:])
    assert firm.waiting() != [request_id]
    firm.answer(yes=False)
    refused = firm.cluster.finish(process)
    assert refused.code == 4
    assert "if that was a mistake" in refused.talk
    firm.settle()


def test_an_open_proof_is_shown_listed_and_cancelled_by_its_id(firm, address):
    waited = firm.client("prove", address, "--message", "5_000sat \n", *BRIEFLY, code=5)
    assert "1 | “5_000sat ”" in waited.talk
    assert "a line break at its end" in waited.talk
    [request_id] = waited.facts["request_ids"]
    [listed] = firm.cluster.run(CLIENT, "prove", "--list").need()["proofs"]
    assert (listed["request_id"], listed["message"]) == (request_id, "5_000sat \n")
    unknown = firm.cluster.run(CLIENT, "cancel", request_id[:12], "--wallet", "main", passphrase=True)
    assert unknown.facts["error"]["code"] == "unknown-payment"
    assert "at least 16 digits" in str(unknown.facts["error"])
    cancelled = firm.cluster.run(CLIENT, "cancel", request_id[:16], passphrase=True).need()
    assert cancelled == withdrawn(request_id)
    assert firm.cluster.run(CLIENT, "prove", "--list").need() == {"proofs": []}
    firm.settle()


def test_a_script_that_polls_learns_of_a_refusal_and_asks_nobody_again(firm, address, monkeypatch):
    words = (address, "--message", "polled")
    refused = firm.client("prove", *words, *BRIEFLY, code=5).facts["request_ids"]
    firm.answer(yes=False)
    firm.settle()
    assert firm.client("prove", *words, "--timeout", "10s", code=4).facts["request_ids"] == refused
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)  # a script inherits the terminal that started it
    assert not asking_of("1s", "1d", None, bare=False, again=False).renews
    monkeypatch.setattr("assent.cli.prove.proving.is_started_by_hand", lambda: True)
    assert asking_of("1s", "1d", None, bare=False, again=False).renews


@pytest.mark.parametrize("case", ["again", "restart"])
def test_the_first_repeat_after_an_unseen_refusal_asks_anew(firm, address, case):
    words = (address, "--message", f"mistake, {case}")
    [refused] = firm.client("prove", *words, *BRIEFLY, code=5).facts["request_ids"]
    firm.answer(yes=False)
    firm.settle()
    if case == "restart":
        firm.cluster.stop(COORDINATOR)
        firm.cluster.start(COORDINATOR)
    proven = firm.prove(*words, "--timeout", "30s", "--again")
    assert f"{refused[:16]} was refused" in proven.talk
    assert "coordinator" not in proven.talk
    firm.settle()


def test_a_repeat_says_that_the_earlier_request_has_expired(firm, address, wallet, monkeypatch):
    with pytest.raises(assent.Waiting) as waiting:
        wallet.prove_address(address, "expiring", wait_s=1)
    events, later = [], replace(now(), wall_ms=now().wall_ms + 8 * 86_400_000)
    monkeypatch.setattr("assent._client.proofs.asking.now", lambda: later)
    monkeypatch.setattr("assent._client.proofs.asking._LATE_WAIT_S", 0.0)
    monkeypatch.setattr(wallet, "_progress", events.append)
    with pytest.raises(assent.Waiting) as anew:
        wallet.prove_address(address, "expiring", wait_s=1)
    [old], [new] = waiting.value.facts["request_ids"], anew.value.facts["request_ids"]
    assert old != new
    assert any(f"{old[:16]} has expired" in event.describe() for event in events)
    firm.client("prove", address, "--message", "expiring", "--withdraw")
    firm.settle()


def test_reserves_keep_their_block_while_coins_move_and_hold_up_no_payment(firm, funded):
    words, height = reserves(firm, "audit"), firm.node("getblockcount")
    service = firm.cluster.running[CLIENT] = firm.cluster.begin(CLIENT, "service", "run")
    assert "learns these addresses" in firm.client("prove", *words, *BRIEFLY, code=5).talk
    proving = firm.begin(*words)
    firm.waiting()
    payment = firm.cluster.begin(CLIENT, "pay", MINER, "150000sat", "--fee", "2sat/vB", "--wallet", "main")
    eventually(lambda: firm.node("getrawmempool") or payment.poll() is not None)
    firm.node.mine(1)
    firm.cluster.finish(payment).need()
    resumed = firm.client("prove", *words, *BRIEFLY, code=5).talk
    assert "resuming the request" in resumed and "spent since: " in resumed
    assert "sat" not in resumed.partition("left out: ")[2].splitlines()[0]
    assert proving.poll() is None
    firm.answer()
    firm.cluster.finish(proving).need()
    firm.settle()
    late = firm.client("prove", *words)
    assert (late.facts["height"], late.facts["total_sats"], late.facts["addresses"]) == (height, 300_000, 2)
    assert "--again" in late.talk
    repeated = firm.client("prove", *words)
    assert repeated.facts == late.facts
    assert "was signed for block" in repeated.talk
    taken = firm.client("prove", *reserves(firm, "other", "audit"), code=2)
    assert "already exists" in taken.talk and "proving" not in taken.talk
    checked = firm.audit(firm.root / "audit.json").need()
    assert checked["proven_sats"] == 300_000
    assert checked["unspent_sats"] == 300_000 - 100_000 * len(checked["spent_since"]) <= 100_000
    assert service.poll() is None
    firm.cluster.stop(CLIENT)
    for lost in firm.cluster.datadir(CLIENT).glob("regtest/coins-*"):
        lost.unlink()
    assert len(firm.client("payments").facts["payments"]) == 1
    assert len(firm.client("history").facts["history"]) == 2
    assert firm.client("prove", *words).facts == late.facts
    again = firm.prove(*reserves(firm, "audit", "again"), "--again").facts
    assert again["height"] == height + 1
    assert 149_000 < again["total_sats"] < 150_000


def test_only_a_signed_proof_of_reserves_is_written_without_the_backend(firm, funded):
    signed = firm.prove(*reserves(firm, "stored")).facts
    firm.client("prove", *reserves(firm, "unsigned"), *BRIEFLY, code=5)
    config = firm.cluster.datadir(CLIENT) / "regtest" / "config.yaml"
    settings = config.read_text()
    config.write_text(settings.replace(firm.node.where, f"127.0.0.1:{free_port()}"))
    try:
        again = firm.client("prove", *reserves(firm, "stored", "copy"))
        for words in (reserves(firm, "unsigned"), (*reserves(firm, "stored", "new"), "--again")):
            assert firm.error("prove", *words, code=9)["code"] == "backend-unreachable"
    finally:
        config.write_text(settings)
    assert "cannot reach the chain backend" in again.talk
    assert again.facts | {"file": ""} == signed | {"file": ""}
    assert (firm.root / "copy.json").read_bytes() == (firm.root / "stored.json").read_bytes()
    firm.client("prove", "--reserves", "--message", "unsigned", "--withdraw")
    firm.settle()


def test_a_reorg_voids_a_waiting_proof_and_the_repeat_makes_a_new_one(firm, funded):
    firm.node.mine(1)
    words, height = reserves(firm, "reorg"), firm.node("getblockcount")
    process = firm.begin(*words)
    firm.waiting()
    firm.node.undo(height)
    firm.node.give(MINER, 1_000)
    firm.node.mine(2)
    firm.answer()
    assert firm.cluster.finish(process).facts["error"]["code"] == "proof-reorganised"
    firm.settle()
    [stale] = firm.client("prove", *words, *BRIEFLY, code=5).facts["request_ids"]
    firm.node.undo(height + 1)
    firm.node.give(MINER, 2_000)
    firm.node.mine(2)
    process = firm.begin(*words)
    for name in "ab":
        eventually(lambda name=name: firm.waiting(name) != [stale])
    firm.answer()
    assert firm.cluster.finish(process).need()["height"] == height + 2
    assert firm.audit(firm.root / "reorg.json").need()["height"] == height + 2
    firm.settle()


def test_python_asks_for_several_parts_at_once_and_renews_an_old_proof(firm, funded, wallet, monkeypatch):
    firm.fund([wallet.new_address().address for _ in range(2)], 20_000)
    monkeypatch.setattr("assent._client.proofs.asking.MAX_PATHS", 1)
    with pytest.raises(assent.Waiting) as waiting:
        wallet.prove_reserves("parts", wait_s=1)
    first, *others = waiting.value.facts["request_ids"]
    assert others
    assert f"{1 + len(others)} requests" in str(waiting.value)
    firm.answer(count=1 + len(others))
    proven = wallet.prove_reserves("parts")
    assert proven.request_ids == (first, *others)
    (firm.root / "parts.json").write_text(proven.content)
    assert firm.audit(firm.root / "parts.json").need()["proven_sats"] == proven.total_sats
    firm.node.mine(1)
    assert wallet.prove_reserves("parts") == proven
    firm.settle()

    monkeypatch.setattr("assent._client.proofs.reserves._KEPT_MS", -8 * 86_400_000)
    with pytest.raises(assent.Waiting) as waiting:
        wallet.prove_reserves("parts", wait_s=1)
    monkeypatch.setattr("assent._client.proofs.reserves._KEPT_MS", 0)
    for name in "ab":
        firm.waiting(name, 1 + len(others))
        firm.cluster.say_yes(name, waiting.value.facts["request_ids"][-1], yes=False)
    with pytest.raises(assent.Refused):
        wallet.prove_reserves("parts")
    firm.settle()  # the other parts are withdrawn

    monkeypatch.setattr("assent._client.proofs.reserves.MAX_ADDRESSES", 1)
    with pytest.raises(assent.UsageError) as large:
        wallet.prove_reserves("large")
    assert large.value.code == "proof-too-large"


def test_an_approval_in_time_counts_after_the_request_has_expired(firm, address, wallet, monkeypatch):
    with pytest.raises(assent.Waiting) as waiting:
        wallet.prove_address(address, "late", wait_s=1)
    firm.answer()
    firm.settle()
    firm.cluster.stop(COORDINATOR)
    firm.cluster.start(COORDINATOR)
    proofs_with = assent._client.proofs.asking.proofs_with

    def expired(*arguments):
        requests = proofs_with(*arguments)
        for request in requests:
            request.expires_at_ms = 0
        return requests

    monkeypatch.setattr("assent._client.proofs.asking.proofs_with", expired)
    assert [wallet.prove_address(address, "late").request_id] == waiting.value.facts["request_ids"]


@pytest.mark.skipif(not server().exists(), reason="needs ElectrumX: make peers")
def test_an_auditor_checks_with_bitcoin_cores_rpc_and_with_an_electrum_server(firm, funded):
    proven = firm.prove(*reserves(firm, "backends")).facts
    file, login = firm.root / "backends.json", firm.root / "login"
    login.touch(0o600)
    login.write_text("u:p")
    with CoreDouble(firm.node) as core, ElectrumX(firm.root / "electrumx", core) as electrum:
        electrum.await_height(proven["height"])
        rpc = (f"http://127.0.0.1:{core.port}", "--password-file", str(login))
        for backend in (rpc, (f"tcp://127.0.0.1:{electrum.port}",)):
            assert firm.audit(file, *backend).need()["unspent_sats"] == proven["total_sats"]
        core.prune_height = proven["height"] + 1
        assert firm.audit(file, *rpc).need()["unspent_sats"] == proven["total_sats"]
        forged = json.loads(file.read_text())
        forged["addresses"][0]["coins"][0]["txid"] = "ab" * 32
        file.write_text(json.dumps(forged))
        assert firm.audit(file, *rpc).facts["error"]["code"] == "proof-unchecked"
        assert (
            firm.audit(file, f"tcp://127.0.0.1:{electrum.port}").facts["error"]["code"]
            == "proof-coin-missing"
        )
    assert firm.audit(file, *rpc).facts["error"]["code"] == "backend-unreachable"


def test_an_address_beyond_the_nodes_gap_limit_is_proven(firm):
    firm.client("address", "--used", "1500")
    far = firm.client("address", "--index", "1600").facts["address"]
    assert firm.prove(far, "--message", "far").facts["address"] == far


def test_a_restored_client_and_a_second_one_take_no_proof_for_a_payment(firm, address):
    cluster, words = firm.cluster, (address, "--message", "forgotten")
    shutil.copytree(cluster.datadir(CLIENT), firm.root / "copy")
    firm.prove(*words)
    firm.settle()
    firm.client("prove", address, "--message", "open", *BRIEFLY, code=5)
    shutil.rmtree(cluster.datadir(CLIENT))
    (firm.root / "copy").rename(cluster.datadir(CLIENT))
    firm.fund([address], 500_000)
    cluster.run("second", "chain", "use", firm.node.where).need()
    cluster.run("second", "wallet", "take", "--yes", passphrase=True).need()
    for name, sats in ((CLIENT, 11_000), ("second", 12_000)):
        pay = ("pay", MINER, f"{sats}sat", "--fee", "2sat/vB", "--wallet", "main")
        payment = cluster.begin(name, *pay)
        eventually(lambda payment=payment: firm.node("getrawmempool") or payment.poll() is not None)
        firm.node.mine(1)
        paid = cluster.finish(payment)
        assert paid.code == 0, paid
        assert "old copy" not in paid.talk
    firm.client("receive", "--key", "not held")
    firm.answer(yes=False)
    firm.settle()


def test_a_wallet_that_needs_its_cosigner_signs_no_proof(firm):
    firm.cluster.make_wallet("cosigned", 4, "--scheme", "musig2", "--cosigner", f"cold={expression()}")
    address = firm.client("receive", wallet="cosigned").facts["address"]
    assert (
        firm.error("prove", address, "--message", "x", code=2, wallet="cosigned")["code"] == "proof-cosigner"
    )


def test_without_a_quorum_the_steps_for_an_air_gapped_signer_are_named(firm, address):
    firm.cluster.stop("b", "c")
    words = ("prove", address, "--message", "alone")
    eventually(lambda: "cannot reach" in firm.cluster.run(CLIENT, *words, *BRIEFLY, passphrase=True).talk)
    failed = firm.client(*words, *BRIEFLY, code=6)
    assert f"assent offline export {failed.facts['request_ids'][0][:16]}" in failed.facts["error"]["text"]
    firm.client(*words, "--withdraw")
    firm.cluster.start("b", "c")


def test_a_freeze_stops_a_proof(firm, address):
    for name in "ab":
        firm.cluster.run(name, "freeze").need()
    assert "frozen" in firm.error("prove", address, "--message", "frozen", code=4)["text"]


def test_reserves_on_a_thousand_addresses_take_four_requests(tmp_path, capsys):
    with provers(tmp_path, clients=("second", "third")) as firm:
        with assent.Wallet.open(firm.cluster.datadir(CLIENT)) as wallet:
            for _ in range(4):  # the client gets every third index, and only payments move its gap limit
                firm.fund([wallet.new_address(sync=not n).address for n in range(250)], 10_000)
        words = reserves(firm, "thousand")
        started = time.monotonic()
        proven = firm.prove(*words, count=4)
        signed = time.monotonic()
        checked = firm.audit(tmp_path / "thousand.json")
        with capsys.disabled():
            print(f"proven in {signed - started:.1f} s, checked in {time.monotonic() - signed:.1f} s")
        assert len(proven.facts["request_ids"]) == 4
        assert "signed 4 of 4 requests" in proven.talk
        assert "verified 1,000 of 1,000 signatures" in checked.talk
        assert (checked.need()["addresses"], checked.facts["unspent_sats"]) == (1_000, 10_000_000)
