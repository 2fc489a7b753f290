"""Signed messages in the simple form of BIP 322: what to sign for an address, and how to verify a signature.

The signer builds both virtual transactions from a text and a path, and takes no transaction from anybody. The one
that is signed has a single input of 0 sat. BIP 341 commits to that input, so its signature can spend no coin.
"""

from base64 import b64encode
from collections.abc import Sequence

from btclib.script import Witness
from btclib_wallet import bip322
from btclib_wallet.psbt import Psbt
from msgspec.structs import replace

from taproot.final import verified_witness
from taproot.leaves import Leaf
from taproot.reading import double_sha256
from taproot.refusals import PsbtRefused, faults_refused
from taproot.sighash import signing_tasks
from taproot.spend import SIGHASH_DEFAULT, Claim, OutPoint, SigningTask, Spend, SpendInput, WalletPath
from taproot.wallet import PublicWallet

PREFIX = "smp"
"""What BIP 322 puts before a signature in the simple form. Older verifiers do not accept it."""

_MAX_SIGNATURE_CHARS = 100_000


def proof_tasks(claim: Claim, wallet: PublicWallet, leaf: Leaf | None = None) -> tuple[SigningTask, ...]:
    """Return what to sign for each path of a claim, by the key path or a quorum's leaf. Raise PsbtRefused."""
    tasks = []
    for index, path in enumerate(claim.paths):
        psbt, spend = _to_sign(claim.text, path, wallet)
        (task,) = signing_tasks(psbt, spend, wallet, leaf)
        tasks.append(replace(task, index=index))
    return tuple(tasks)


def _to_sign(text: str, path: WalletPath, wallet: PublicWallet) -> tuple[bytes, Spend]:
    """Return the virtual transaction that is signed: as a PSBT for wally, and as a `Spend` for btclib."""
    script, where = wallet.script(path), f"address {path}"
    with faults_refused("sighash-failed", where, "the virtual transactions cannot be built"):
        to_spend = bip322.to_spend(text.encode(), script)
        to_sign = bip322.to_sign(to_spend)
        psbt = Psbt.from_tx(to_sign)
        psbt.inputs[0].witness_utxo = to_spend.vout[0]
        psbt_bytes = bytes(psbt.serialize())
        unsigned_tx = bytes(to_sign.serialize(include_witness=False))
        outpoint = OutPoint(double_sha256(to_spend.serialize(include_witness=False)), 0)
    spent = [OutPoint(bytes(tx_in.prev_out.tx_id)[::-1], tx_in.prev_out.vout) for tx_in in to_sign.vin]
    if spent != [outpoint] or [output.value for output in to_spend.vout] != [0]:
        raise PsbtRefused("sighash-failed", where, "a proof must have one virtual input of 0 sat")
    coin = SpendInput(outpoint, 0, script, 0, SIGHASH_DEFAULT, path)
    return psbt_bytes, Spend(wallet.network, 0, 0, (coin,), (), 0, 0, unsigned_tx, b"", 0, 0)


def proof_witnesses(
    wallet: PublicWallet, tasks: Sequence[SigningTask], signatures: Sequence[Sequence[bytes]]
) -> tuple[tuple[bytes, ...], ...]:
    """Return the verified witness of each task. Raise PsbtRefused, or ValueError for a wrong number of signatures."""
    if len(signatures) != len(tasks):
        raise ValueError(f"{len(tasks)} signatures are needed, not {len(signatures)}")
    return tuple(
        verified_witness(task, wallet.script(task.path), given)
        for task, given in zip(tasks, signatures, strict=True)
    )


def encode_signature(witness: Sequence[bytes], *, bare: bool = False) -> str:
    """Return a witness as a simple signature in Base64. With `bare`, leave out the prefix."""
    return ("" if bare else PREFIX) + b64encode(Witness(list(witness)).serialize()).decode()


def verify_message(address: str, text: str, signature: str) -> bool:
    """Return True if `signature` is a valid BIP 322 signature of `text` by `address`. Never raise.

    A simple signature may lack its prefix. The signed messages of Bitcoin Core's `signmessage` are not accepted.
    """
    if len(signature) > _MAX_SIGNATURE_CHARS:
        return False
    try:
        return bool(bip322.verify(text.encode(), address, signature, legacy=False))
    except Exception:  # the library raises many types for malformed input
        return False
