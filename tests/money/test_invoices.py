# tier: all
"""`assent pay INVOICE` on an in-memory chain, with a swap provider that fails or cheats in each way."""

import json
import os
import time
from pathlib import Path

import pytest
from money.test_from_a_phone import Counter
from worlds.bitcoin_rules import core_accepts
from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_money import POLICY, Pocket, a_home
from worlds.provider import Provider
from worlds.spends import payment
from worlds.swaps import PROVIDER, SHOP, invoice, locking, preimage, swap_for

from assent.cli.commands import run
from chain.source import ChainFault, ChainTx
from cluster.errors import Misbehaviour
from cluster.features.phone.device.wallet.typed import Typed
from cluster.protocol.requests.service.wallet_payloads import ConfirmDraft, DraftTransfer, GetOverview, Payee
from cluster.protocol.wallets.backup_file import swap_lines
from taproot import Network, OutPoint, WalletPath, address_to_script, read_spend
from taproot.build import build_refund
from taproot.lightning.invoices import read_invoice

SWAPS = POLICY.replace(
    "limits:\n", "limits:\n  swaps: {fee: 2_000sat, fee_share: 1%, timeout: 7d, open: 30}\n"
)
SWAPS += "  - {name: invoices, when: {pays_only: [invoices]}, then: approve}\n"


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"), policy=SWAPS)


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    made = Pocket(home, monkeypatch, capsys)
    made.earn(300_000, 300_000)
    return made


@pytest.fixture
def provider(pocket):
    with Provider(lambda: pocket.node.follow().height) as found:
        yield found


def fresh(expiry=86_400):
    return invoice(int(time.time()), label=os.urandom(8).hex(), expiry=expiry)


def shop(text):
    return preimage(read_invoice(text).words)


def later(patch, seconds):
    """Move the client's clock forward."""
    now = time.time
    patch.setattr(time, "time", lambda: now() + seconds)


def mined(pocket, more=0):
    [sent] = pocket.node.pool.values()
    for _ in range(1 + more):
        pocket.node.confirm()
    return sent


def test_an_invoice_is_paid_once_and_its_receipt_is_kept(pocket, provider):
    text = fresh()
    pocket("pay", text, "--provider", provider.url, fails=5)
    pocket("pay", text.upper(), fails=5)
    assert (pocket.asked, len(provider.offers)) == (1, 1)
    pocket("bump", "--fee", "9sat/vB")
    assert f"node:{SHOP.public_key.format().hex()}" in pocket.said, "a replacement has the proof too"
    pocket.node.confirm(ChainTx.read(provider.claim(mined(pocket), shop)))
    paid = pocket("pay", text)
    assert (paid["state"], paid["preimage"], paid["provider_fee_sats"]) == ("paid", shop(text).hex(), 400)
    for again in (("pay", text), ("swap", "offer", text), ("pay", paid["uri"])):
        pocket(*again, fails=4)
        assert "paid already" in pocket.said
    pocket("swap", "refund", paid["id"], fails=9)
    assert pocket.node.pool == {}


def test_coins_come_back_from_a_provider_that_fails(pocket, provider):
    text = fresh()
    pocket("pay", text, "--provider", provider.url, fails=5)
    lockup = mined(pocket, 18)
    [one] = pocket("swap", "list")["swaps"]
    pocket("swap", "refund", one["id"], fails=5)
    assert f"from block {one['refund_height']}," in pocket.said
    pocket.node.confirm()
    pocket("pay", text, fails=7)
    again = pocket("swap", "refund", one["id"])
    back = mined(pocket)
    assert (again["transaction"], pocket.asked) == (back.raw.hex(), 2)
    assert core_accepts(back.raw, [lockup.pays[back.spends[0].vout]])
    assert pocket("swap", "show", one["id"][:6])["state"] == "refunded"
    assert 599_000 < pocket("balance")["ready_sats"] < 600_000
    pocket("pay", text, fails=7)
    assert pocket.node.pool == {}


def test_the_steps_one_by_one_without_a_chain(pocket, provider):
    text = fresh()
    offer, other = (
        pocket("swap", "offer", one, "--provider", f"{provider.url}/v2/") for one in (text, fresh())
    )
    script = address_to_script(offer["uri"], Network.REGTEST)
    pocket.node.away = True

    def signed(sats, *more, fails=0):
        Path("pay.psbt").write_bytes(
            payment(pocket.wallet, script=script, amount_sats=sats, label=f"{text}{sats}")
        )
        return pocket("sign", "pay.psbt", "--tx", *PASS, *more, fails=fails).get("transaction")

    for sats, name in ((50_401, offer["id"]), (50_400, other["id"]), (50_400, "unknown")):
        signed(sats, "--swap", name, fails=2)
    lockup = signed(50_400, "--swap", offer["id"])
    elsewhere = pocket.home.world.request(
        pocket.wallet, payment(pocket.wallet, script=script, amount_sats=9_000)
    )
    assert pocket.home.world.run(lambda: elsewhere.final)
    wrong = elsewhere.final.tx.hex()
    both = ("--lockup", lockup, "--lockup", wrong, "--fee", "2sat/vB")
    pocket("swap", "refund", other["id"], *both, fails=2)
    back = pocket("swap", "refund", offer["id"], *both)
    refund, first = ChainTx.read(bytes.fromhex(back["transaction"])), ChainTx.read(bytes.fromhex(lockup))
    assert (back["sent"], len(refund.spends)) == (False, 2)
    assert core_accepts(
        refund.raw, [(script, 50_400 if one.txid == first.txid else 9_000) for one in refund.spends]
    )

    claim = provider.claim(first, shop).hex()
    for name, given in ((other["id"], claim), (offer["id"], lockup), (offer["id"], claim[:64])):
        pocket("swap", "claimed", name, given, fails=2)
    Path("claim.txt").write_text(f"{claim}\r\n", encoding="utf-8-sig")
    assert pocket("swap", "claimed", offer["id"], "claim.txt")["preimage"] == shop(text).hex()


def test_an_invoice_is_paid_from_a_phone(pocket, provider):
    counter, text = Counter(pocket), fresh()
    pocket("swap", "offer", fresh(), "--provider", provider.url)
    typed = Typed.read(f"LIGHTNING:{text.upper()}", "", Network.REGTEST)
    drawn = counter(DraftTransfer((Payee(typed.to, typed.sats),)))
    spend = read_spend(drawn.psbt, pocket.wallet.public)
    assert typed.check(spend).amount_sats == 50_400
    with pytest.raises(Misbehaviour):
        Typed.read(fresh(), "", Network.REGTEST).check(spend)
    counter(ConfirmDraft(drawn.token))
    counter.carries()
    lockup = mined(pocket)
    assert "No receipt yet" in counter(GetOverview(10)).history[0].label
    pocket.node.confirm(ChainTx.read(provider.claim(lockup, shop)))
    assert counter(GetOverview(10)).history[0].label == "The invoice is paid."


def test_a_phone_is_shown_the_proof_that_its_request_will_have(pocket, provider):
    counter, offer = Counter(pocket), pocket("swap", "offer", fresh(), "--provider", provider.url)
    typed = Typed.read(offer["uri"], "", Network.REGTEST)
    drawn = counter(DraftTransfer((Payee(typed.to, typed.sats),)))
    assert typed.check(read_spend(drawn.psbt, pocket.wallet.public)).swap is not None
    counter(ConfirmDraft(drawn.token))
    assert counter(DraftTransfer((Payee(typed.to, typed.sats),))).psbt == drawn.psbt, (
        "the payment that was begun"
    )


def test_a_psbt_gets_its_proof_unasked(pocket, provider):
    text = fresh()
    offer = pocket("swap", "offer", text, "--provider", provider.url)
    script = address_to_script(offer["address"], Network.REGTEST)
    Path("bare.psbt").write_bytes(payment(pocket.wallet, script=script, amount_sats=50_400, label=text))
    pocket("sign", "bare.psbt", "--tx", *PASS)
    assert offer["payee"] in pocket.said


def test_no_coins_are_locked_where_a_block_has_some(pocket, provider):
    offer = pocket("swap", "offer", fresh(), "--provider", provider.url)
    bare = payment(
        pocket.wallet, script=address_to_script(offer["address"], Network.REGTEST), amount_sats=50_400
    )
    pocket.node.confirm(ChainTx.read(read_spend(bare, pocket.wallet.public).unsigned_tx))
    pocket("pay", offer["uri"], fails=4)
    assert pocket.asked == 0


def test_dust_at_an_offers_address_does_not_stop_a_payment_to_its_uri(pocket, provider):
    offer = pocket("swap", "offer", fresh(), "--provider", provider.url)
    script = address_to_script(offer["address"], Network.REGTEST)
    dust = payment(pocket.wallet, script=script, amount_sats=600)
    pocket.node.confirm(ChainTx.read(read_spend(dust, pocket.wallet.public).unsigned_tx))
    pocket("pay", offer["uri"])
    assert (script, 50_400) in mined(pocket).pays


def test_a_signed_lockup_is_not_sent_once_its_invoice_has_expired(pocket, provider, monkeypatch):
    now = time.time()
    text = invoice(int(now), label="late", expiry=7_200)

    def away(_):
        raise ChainFault("paper: no answer")

    with monkeypatch.context() as patch:
        patch.setattr(pocket.node, "send", away)
        pocket("pay", text, "--provider", provider.url, fails=9)
    monkeypatch.setattr(time, "time", lambda: now + 7_201)
    pocket("pay", text, fails=9)
    assert "expired" in pocket.said
    assert pocket.node.pool == {}


def test_the_next_proof_shows_that_a_swap_was_paid(pocket, provider):
    first = fresh()
    pocket("pay", first, "--provider", provider.url, fails=5)
    pocket.node.confirm(ChainTx.read(provider.claim(mined(pocket), shop)))
    swaps = pocket.home.world.node("node0").judge.swaps
    assert read_invoice(first).payment_hash in swaps.open_of(pocket.wallet.wallet_id)
    pocket("pay", fresh(), fails=5)
    pocket.home.world.run(ms=100)
    assert read_invoice(first).payment_hash not in swaps.open_of(pocket.wallet.wallet_id)


def test_a_backup_brings_the_refund_back(pocket, provider):
    pocket("backup", "show", "--out", "before.json")
    pocket("pay", fresh(), "--provider", provider.url, fails=5)
    unpaid = pocket("swap", "offer", fresh())
    mined(pocket, 20)
    file = json.loads(pocket("backup", "show")["backup"])
    file["swaps"] += [file["swaps"][0][2:], *swap_lines([b"no swap"])]
    Path("after.json").write_text(json.dumps(file))
    assert "swaps" not in Path("before.json").read_text()
    pocket("backup", "check", "before.json")
    for coins in Path("client/regtest").glob("coins-*"):
        coins.unlink()
    pocket("backup", "check", "after.json")
    assert "1 of its swaps are DAMAGED" in pocket.said
    locked, offered = pocket("swap", "list")["swaps"]
    assert (locked["state"], locked["lock_sats"], offered["uri"]) == ("locked", 50_400, None)
    pocket("pay", unpaid["address"], "50000sat", fails=4)
    assert pocket("swap", "refund", locked["id"])["sent"]


def test_psbt_show_tells_of_swaps_and_refunds(pocket):
    public, swap = pocket.wallet.public, swap_for(fresh())
    back = build_refund(public, swap, {OutPoint(b"c" * 32, 0): 50_400}, WalletPath(1, 0), 2_000)
    false = locking(public, swap).replace(swap.invoice.text.encode(), fresh().encode())
    for psbt, said in (
        (locking(public, swap), "(unverified)"),
        (back, "take back 50_400sat"),
        (false, "NOT PROVEN"),
    ):
        Path("shown.psbt").write_bytes(psbt)
        assert run(["psbt", "show", "shown.psbt", "--datadir", "client"]) == 0
        assert said in pocket.capsys.readouterr().out


def says(**more):
    return lambda offer: (201, json.dumps({**offer, **more}).encode())


KEY = PROVIDER.public_key.format()
FALSE = {
    "400": (4, {}, lambda _: (400, b'{"error": "too little\\u001b[2J\\n"}')),
    "no JSON": (7, {}, lambda _: (200, b"<html>")),
    "10 MiB": (7, {}, lambda _: (201, b" " * 10 * 2**20)),
    "slow": (7, {}, lambda _: time.sleep(2) or (500, b"")),
    "no tree": (7, {}, says(swapTree=None)),
    "too much": (8, {}, says(expectedAmount=500_000)),
    "too little": (8, {}, says(expectedAmount=49_999)),
    "another address": (8, {}, says(address=MINER)),
    "another key": (8, {}, says(claimPublicKey=SHOP.public_key.format().hex())),
    "another height": (8, {}, says(timeoutBlockHeight=18)),
    "another hash": (8, {"hash": bytes(32)}, says()),
    "its own way back": (8, {"theirs": KEY}, says()),
    "its own key path": (8, {"internal": KEY}, says()),
    "in the past": (8, {"timeout": 17}, says()),
    "for years": (8, {"timeout": 400_000}, says()),
}


def refused(pocket, code, *words):
    pocket("pay", *words, fails=code)
    [line] = pocket.said.splitlines()
    assert line.isprintable()
    assert (pocket("swap", "list")["swaps"], pocket.asked) == ([], 0)
    return line


def test_a_false_offer_is_one_line_and_leaves_nothing(pocket, provider, monkeypatch):
    for _ in range(20):
        pocket.node.confirm()
    for name, (code, provider.lie, provider.answer) in FALSE.items():
        monkeypatch.setattr("cluster.io.walletdb.provider.PATIENCE_S", 0.2 if name == "slow" else 60)
        refused(pocket, code, fresh(), "--provider", provider.url)
    provider.server_close()
    assert "no offer" in refused(pocket, 7, fresh(), "--provider", provider.url)


def test_what_cannot_be_paid_is_said_before_a_provider_is_asked(pocket, provider):
    now = int(time.time())
    for said, text in {
        "expired": invoice(now - 3_100),
        "no amount": invoice(now, 0),
        "for signet": invoice(now, network="signet"),
        "offer is not valid": "lno1" + "q" * 40,
        "not a Lightning invoice": MINER,
    }.items():
        assert said in refused(pocket, 2, text, "--provider", provider.url)
    assert "--provider URL" in refused(pocket, 2, fresh())
    assert "leave out the amount" in refused(pocket, 2, fresh(), "5sat")
    assert provider.offers == {}


def test_an_invoices_words_reach_the_terminal_escaped(capsys):
    assert run(["invoice", "show", invoice(1_600_000_000, label="tea\x1b[2J\npayee me")]) == 0
    assert capsys.readouterr().out.splitlines()[1:4] == [
        "amount   50_000sat (regtest)",
        "words    “tea\\x1b[2J\\npayee me” (unverified)",
        "expired  2020-09-13 13:26 UTC",
    ]


def test_the_same_sign_command_finds_its_request_after_another_invoice_was_paid(pocket, provider):
    other, text = fresh(), fresh()
    pocket("pay", other, "--provider", provider.url, fails=5)
    lockup = mined(pocket)
    offer = pocket("swap", "offer", text, "--provider", provider.url)
    script = address_to_script(offer["address"], Network.REGTEST)
    Path("bare.psbt").write_bytes(payment(pocket.wallet, script=script, amount_sats=50_400, label=text))
    pocket("sign", "bare.psbt", "--tx", *PASS)
    pocket.node.confirm(ChainTx.read(provider.claim(lockup, shop)))
    assert pocket("pay", other)["state"] == "paid"
    asked = pocket.asked
    pocket("sign", "bare.psbt", "--tx", *PASS)
    assert pocket.asked == asked, "a new request: approvals and delays start again"


def test_the_change_of_a_lockup_that_was_mined_without_evidence_can_be_spent(pocket, provider):
    text = fresh()
    pocket.without_evidence("pay", text, "--provider", provider.url, passes_on=True)
    pocket.node.confirm(ChainTx.read(provider.claim(mined(pocket), shop)))
    assert pocket("pay", text)["state"] == "paid"
    assert pocket("pay", MINER, "350_000sat", "--fee", "2sat/vB")["sent_sats"] == 350_000


def test_a_lockup_that_may_be_in_a_mempool_is_not_given_up_when_its_invoice_expires(
    pocket, provider, monkeypatch
):
    text = fresh()
    pocket.without_evidence("pay", text, "--provider", provider.url, passes_on=True)
    later(monkeypatch, 86_401)
    pocket("pay", text, fails=9)
    assert "invoice has expired" in pocket.said
    assert "can still be mined" in pocket.said
