"""Invoices, swaps and their PSBTs for tests, and a provider's claim."""

from hashlib import sha256

from btclib.script import Witness
from btclib.tx import OutPoint as Spent
from btclib.tx import Tx, TxIn, TxOut
from btclib_wallet.bolt11 import Bolt11Invoice
from coincurve import PrivateKey

from taproot import Coin, OutPoint, Payment, Swap, WalletPath, build_psbt
from taproot.framing import read_frame, write_frame
from taproot.lightning.invoices import read_invoice
from taproot.lightning.swap_fields import HEIGHT, INDEX, INTERNAL_KEY, INVOICE, TAP_TREE, with_proofs
from taproot.lightning.swap_fields import PROVIDER as PROVIDER_FIELD
from taproot.lightning.swaps import index_for, lockup_of
from taproot.sighash import btclib_sighashes

SHOP, PROVIDER = PrivateKey(b"s" * 32), PrivateKey(b"p" * 32)


def preimage(label="order"):
    return sha256(label.encode()).digest()


def invoice(made_s, sats=50_000, label="order", *, by=SHOP, network="regtest", **more):
    """Return a BOLT 11 invoice whose description and preimage come from `label`."""
    hashed, msat = sha256(preimage(label)).digest(), sats * 1000 or None
    return Bolt11Invoice.sign(
        by.to_int(), network, made_s, hashed, bytes(32), amount_msat=msat, description=label, **more
    ).to_invoice()


def swap_for(text, timeout=244, **form):
    read = read_invoice(text)
    return Swap(read, PROVIDER.public_key.format(), index_for(read), timeout, **form)


def locking(public, swap, *, sats=None, height=100, coin="coin", fee_sats=500, receipts=()):
    """Return a lockup PSBT with its proof. It locks `sats`, or by default the invoice amount plus 400 sat."""
    paid = Payment(lockup_of(swap, public).script, sats or swap.invoice.amount_sats + 400)
    coins = [Coin(OutPoint(sha256(coin.encode()).digest(), 0), paid.amount_sats + 100_000, WalletPath(0, 0))]
    psbt = build_psbt(public, coins=coins, payments=[paid], fee_sats=fee_sats, change=WalletPath(1, 0))
    return with_proofs(psbt, public, {0: swap}, height, receipts)


def without_proof(psbt):
    """Strip the proof from a lockup PSBT, leaving a plain payment to the same address."""
    frame, proof = read_frame(psbt), {INVOICE, PROVIDER_FIELD, INDEX, HEIGHT, INTERNAL_KEY, TAP_TREE}
    paid = {key: value for key, value in frame.outputs[0].items() if key not in proof}
    return write_frame([frame.global_map, *frame.inputs, paid, *frame.outputs[1:]])


def claiming(script, leaf, point, sats, secret):
    """Return the provider's transaction that spends a lockup through the claim leaf."""
    tx = Tx(
        2,
        0,
        [TxIn(Spent(point.txid[::-1], point.vout), b"", 0xFFFFFFFD)],
        [TxOut(sats - 300, b"\x51\x20" + leaf.keys[0])],
    )
    [sighash] = btclib_sighashes(
        tx.serialize(include_witness=False), [(sats, script)], {0: 0}, {0: leaf.hash}
    )
    tx.vin[0].script_witness = Witness(
        [PROVIDER.sign_schnorr(sighash), secret, leaf.script, leaf.control_block]
    )
    return tx.serialize(include_witness=True)
