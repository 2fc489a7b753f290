"""Parses and validates a PSBT into a `Spend`, which later code trusts without further checks.

Our own bounded parser reads the maps, btclib reads the fields, and then every claim is verified against the
wallet. Derivation fields are only hints. A false field is refused even if it would be harmless, because the
PSBT's creator is either mistaken about this wallet or lying.
"""

from __future__ import annotations

from hashlib import sha256
from typing import TYPE_CHECKING

from msgspec import Struct

from taproot.derivations import claimed_path, claims_wallet
from taproot.framing import Frame, Map, read_frame
from taproot.leaves import AFTER_IS_TIME, LEAF_VERSION, Leaf
from taproot.lightning.swap_fields import MOST_SWAPS, TERMS, is_about_swap, locked_in, proven
from taproot.lightning.swaps import SWAPS
from taproot.locks import check_lock_time
from taproot.refusals import PsbtRefused, faults_refused
from taproot.scripts import describe_script
from taproot.spend import (
    MAX_MONEY_SATS,
    SIGHASH_ALL,
    SIGHASH_DEFAULT,
    LeafFacts,
    OutPoint,
    Spend,
    SpendInput,
    SpendOutput,
    WalletPath,
    is_lightning_payee,
)
from taproot.wallet import PublicWallet
from taproot.weights import signed_vsizes

if TYPE_CHECKING:
    from btclib.tx import Tx
    from btclib_wallet.psbt import Psbt, PsbtIn, PsbtOut

_IN_WITNESS_UTXO = b"\x01"
_IN_SIGHASH_TYPE = b"\x03"
_OUT_AMOUNT = b"\x03"
_SIGNATURE_TYPES = frozenset({0x02, 0x07, 0x08, 0x13, 0x14})
"""PARTIAL_SIG, FINAL_SCRIPTSIG, FINAL_SCRIPTWITNESS, TAP_KEY_SIG, TAP_SCRIPT_SIG."""
SCRIPT_SIGNATURES = frozenset({0x14})
"""The signature field types that a PSBT may already have if it spends a multi-key leaf, from external cosigners."""
TAPROOT_SIGNATURES = frozenset({0x08, 0x13, 0x14})
"""Field types allowed in a PSBT returned by the last signer: a signature or a final witness."""


class Document(Struct, frozen=True):
    """A parsed PSBT not yet checked against a wallet: btclib's result (`psbt`) and our own parser's (`frame`)."""

    psbt: Psbt
    frame: Frame
    unsigned_tx: bytes


FURTHER = 20_000
"""How many addresses beyond the gap limit an input may be, and still advance the range that a node watches.

An input further out is signed too, since a node may not know how many addresses were issued. But it may be invented,
and a node must derive and watch every address up to it.
"""


class _Context(Struct, frozen=True):
    """The wallet data against which a PSBT is validated, including the recovery leaf that it should use, if any."""

    wallet: PublicWallet
    leaf: Leaf | None
    next_receive: int
    next_change: int

    def find(self, script: bytes) -> WalletPath | None:
        return self.wallet.find(script, next_receive=self.next_receive, next_change=self.next_change)


def read_spend(
    psbt: bytes,
    wallet: PublicWallet,
    *,
    next_receive: int = 0,
    next_change: int = 0,
    leaf: Leaf | None = None,
) -> Spend:
    """Parse a PSBT (version 0 or 2) into a `Spend`, verifying that every input belongs to the wallet.

    Args:
        leaf: the recovery leaf to spend by, or None for a normal spend.
        next_receive, next_change: the next unused index on each branch. An input without a derivation path is
        recognised up to `wallet.gap_limit` beyond it. They never decide whether an output is the wallet's own.

    Raises:
        PsbtRefused: with a code from `REFUSALS`.
    """
    document = read_document(psbt, SCRIPT_SIGNATURES if leaf is not None and leaf.is_multi else frozenset())
    context = _Context(wallet, leaf, next_receive, next_change)
    inputs, outputs = _read_all(context, document)
    with faults_refused("malformed", "psbt", "the inputs require incompatible lock times"):
        locktime = document.psbt.lock_time
    if leaf is not None:
        check_lock_time(leaf, document.psbt.tx_version, locktime, [coin.sequence for coin in inputs])
    _check_refund(inputs, locktime, leaf)
    min_vsize, max_vsize = signed_vsizes(document.unsigned_tx, inputs, wallet, leaf)
    return Spend(
        network=wallet.network,
        version=document.psbt.tx_version,
        locktime=locktime,
        inputs=inputs,
        outputs=outputs,
        fee_sats=_fee(inputs, outputs),
        signed_vsize=min_vsize,
        unsigned_tx=document.unsigned_tx,
        txid=double_sha256(document.unsigned_tx),
        psbt_version=document.frame.version,
        most_vsize=max_vsize,
        leaf=None if leaf is None else _leaf_facts(leaf),
    )


def _read_all(
    context: _Context, document: Document
) -> tuple[tuple[SpendInput, ...], tuple[SpendOutput, ...]]:
    frame = document.frame
    if sum(map(is_about_swap, (*frame.inputs, *frame.outputs))) > MOST_SWAPS:
        raise PsbtRefused("too-large", "psbt", f"the PSBT has more than {MOST_SWAPS} swaps")
    inputs = tuple(
        _read_input(context, i, item, frame.inputs[i]) for i, item in enumerate(document.psbt.inputs)
    )
    outputs = (_read_output(context, i, item) for i, item in enumerate(document.psbt.outputs))
    return inputs, tuple(
        proven(item, fields, context.wallet, by_recovery=context.leaf is not None)
        if is_about_swap(fields)
        else item
        for item, fields in zip(outputs, frame.outputs, strict=True)
    )


def _check_refund(inputs: tuple[SpendInput, ...], locktime: int, leaf: Leaf | None) -> None:
    """Raise PsbtRefused if a swap refund also spends other coins, or its nLockTime is before the swap's timeout."""
    timeouts = [coin.refund.timeout for coin in inputs if coin.refund is not None]
    if not timeouts:
        return
    if len(timeouts) != len(inputs) or leaf is not None:
        raise PsbtRefused(
            "script-path", "psbt", "a refund must spend only swap outputs, and cannot use a recovery leaf"
        )
    if not max(timeouts) <= locktime < AFTER_IS_TIME or any(coin.sequence == 0xFFFFFFFF for coin in inputs):
        raise PsbtRefused("script-path", "psbt", f"a refund must be locked until block {max(timeouts)}")


def _leaf_facts(leaf: Leaf) -> LeafFacts:
    return LeafFacts(leaf.name, leaf.older, leaf.after, leaf.needed, len(leaf.keys))


def read_document(psbt: bytes, signatures: frozenset[int] = frozenset()) -> Document:
    """Parse a PSBT and run every check that does not need the wallet.

    Args:
        signatures: the signature field types that inputs are allowed to have.

    Raises:
        PsbtRefused: with a code from `REFUSALS`.
    """
    frame = read_frame(psbt)
    if not frame.inputs:
        raise PsbtRefused("no-inputs", "psbt", "the transaction has no inputs")
    if not frame.outputs:
        raise PsbtRefused("no-outputs", "psbt", "the transaction has no outputs")
    _check_distinct(frame.outpoints)
    for index, fields in enumerate(frame.inputs):
        _check_fields(fields, f"input {index}", signatures)
    for index, fields in enumerate(frame.outputs):
        _check_amount(fields.get(_OUT_AMOUNT, b""), f"output {index}")
    parsed, unsigned_tx = _parse(psbt)
    if len(parsed.inputs) != len(frame.inputs) or len(parsed.outputs) != len(frame.outputs):
        raise PsbtRefused(
            "reading-disagreement", "psbt", "the two parsers disagree on the number of inputs or outputs"
        )
    if frame.unsigned_tx is not None and frame.unsigned_tx != unsigned_tx:
        raise PsbtRefused(
            "reading-disagreement", "psbt", "the two parsers disagree on the unsigned transaction"
        )
    for index, psbt_in in enumerate(parsed.inputs):
        _check_prevout(psbt_in, frame.inputs[index], frame.outpoints[index], f"input {index}")
    with faults_refused("malformed", "psbt", "the PSBT is not valid"):
        parsed.assert_valid()
    return Document(parsed, frame, unsigned_tx)


def double_sha256(data: bytes) -> bytes:
    """Return SHA256(SHA256(data)): 32 bytes, in internal byte order."""
    return sha256(sha256(data).digest()).digest()


def _check_fields(fields: Map, where: str, signatures: frozenset[int]) -> None:
    """Raise PsbtRefused if an input is already signed, lacks a valid witness UTXO or has a forbidden sighash type."""
    if {key[0] for key in fields} & _SIGNATURE_TYPES - signatures:
        raise PsbtRefused("already-signed", where, "the input carries a signature already")
    if _IN_WITNESS_UTXO not in fields:
        raise PsbtRefused(
            "missing-prevout", where, "the input's amount and script are missing (witness UTXO)"
        )
    _check_amount(fields[_IN_WITNESS_UTXO][:8], where)
    sighash = fields.get(_IN_SIGHASH_TYPE, bytes(4))
    if sighash not in (bytes(4), SIGHASH_ALL.to_bytes(4, "little")):
        raise PsbtRefused("sighash-type", where, "only SIGHASH_DEFAULT and SIGHASH_ALL are signed")


def _parse(psbt: bytes) -> tuple[Psbt, bytes]:
    from btclib_wallet.psbt import Psbt

    with faults_refused("malformed", "psbt", "the PSBT cannot be read"):
        # Defer btclib's cross-field validation until after our checks, which have more specific codes.
        parsed = Psbt.parse(psbt, check_validity=False)
        missing = [
            i
            for i, psbt_out in enumerate(parsed.outputs)
            if psbt_out.script_pub_key is None or psbt_out.amount is None
        ]
        if missing:
            raise PsbtRefused(
                "missing-field", f"output {missing[0]}", "the output has no script or no amount"
            )
        # `read_document` validates the transaction along with the PSBT.
        return parsed, bytes(parsed.tx.serialize(include_witness=False, check_validity=False))


def _check_prevout(psbt_in: PsbtIn, fields: Map, outpoint: bytes, where: str) -> None:
    with faults_refused("malformed", where, "the input's previous output cannot be read"):
        if psbt_in.prev_out.serialize() != outpoint:
            raise PsbtRefused(
                "reading-disagreement", where, "the two parsers disagree on the input's outpoint"
            )
        assert psbt_in.witness_utxo is not None
        if bytes(psbt_in.witness_utxo.serialize()) != fields[_IN_WITNESS_UTXO]:
            raise PsbtRefused("non-canonical", where, "the input's witness UTXO is not canonically encoded")
        if psbt_in.non_witness_utxo is not None and not _is_spent_output(psbt_in, psbt_in.non_witness_utxo):
            raise PsbtRefused(
                "prevout-mismatch",
                where,
                "the input's previous transaction does not match its outpoint or witness UTXO",
            )


def _is_spent_output(psbt_in: PsbtIn, previous: Tx) -> bool:
    txid = double_sha256(bytes(previous.serialize(include_witness=False)))
    vout = psbt_in.output_index or 0
    return (
        txid[::-1] == psbt_in.previous_tx_id
        and vout < len(previous.vout)
        and psbt_in.witness_utxo is not None
        and previous.vout[vout].serialize() == psbt_in.witness_utxo.serialize()
    )


def _check_distinct(outpoints: tuple[bytes, ...]) -> None:
    seen: set[bytes] = set()
    for index, outpoint in enumerate(outpoints):
        if outpoint in seen:
            raise PsbtRefused("duplicate-input", f"input {index}", "an earlier input spends the same coin")
        seen.add(outpoint)


def _read_input(context: _Context, index: int, psbt_in: PsbtIn, fields: Map) -> SpendInput:
    where = f"input {index}"
    assert psbt_in.witness_utxo is not None
    script = bytes(psbt_in.witness_utxo.script_pub_key.script)
    refund = locked_in(fields, script, context.wallet, where) if TERMS in fields else None
    path = _own_path(context, psbt_in, script, where) if refund is None else WalletPath(SWAPS, refund.index)
    return SpendInput(
        outpoint=OutPoint(psbt_in.previous_tx_id[::-1], psbt_in.output_index or 0),
        amount_sats=_amount(psbt_in.witness_utxo.value, where),
        script_pubkey=script,
        sequence=0xFFFFFFFF if psbt_in.sequence is None else psbt_in.sequence,
        sighash_type=SIGHASH_DEFAULT if psbt_in.sig_hash_type is None else int(psbt_in.sig_hash_type),
        path=path,
        refund=refund,
    )


def _own_path(context: _Context, psbt_in: PsbtIn, script: bytes, where: str) -> WalletPath:
    path = claimed_path(context.wallet, psbt_in.taproot_hd_key_paths, where)
    if path is None:
        path = context.find(script)
    elif context.wallet.script(path) != script:
        raise PsbtRefused(
            "wrong-derivation", where, f"the input's script is not the one that the wallet derives at {path}"
        )
    if path is None:
        raise PsbtRefused(
            "foreign-input",
            where,
            "the input's script is not among the wallet's addresses within the gap limit",
        )
    if psbt_in.taproot_internal_key not in (b"", context.wallet.internal_key(path)):
        raise PsbtRefused("wrong-derivation", where, "the input's internal key is not the wallet's")
    _check_leaves(context.wallet, path, psbt_in, where)
    return path


def _check_leaves(wallet: PublicWallet, path: WalletPath, psbt_in: PsbtIn, where: str) -> None:
    """Check that an input's merkle root and leaf scripts are those that the wallet registered."""
    if not psbt_in.taproot_leaf_scripts and not psbt_in.taproot_merkle_root:
        return
    if not wallet.leaves:
        raise PsbtRefused("script-path", where, "the input names script leaves, but this wallet has none")
    if psbt_in.taproot_merkle_root not in (b"", wallet.merkle_root(path)):
        raise PsbtRefused("unknown-leaf", where, "the input's merkle root is not the wallet's")
    if psbt_in.taproot_leaf_scripts:
        known = {leaf.control_block: (leaf.script, LEAF_VERSION) for leaf in wallet.leaves_at(path)}
        if any(known.get(control) != leaf for control, leaf in psbt_in.taproot_leaf_scripts.items()):
            raise PsbtRefused(
                "unknown-leaf", where, "the input names a leaf that this wallet has not registered"
            )


def _read_output(context: _Context, index: int, psbt_out: PsbtOut) -> SpendOutput:
    where = f"output {index}"
    assert psbt_out.script_pub_key is not None
    assert psbt_out.amount is not None
    script = bytes(psbt_out.script_pub_key)
    if is_lightning_payee(script):
        raise PsbtRefused(
            "bad-output",
            where,
            "the output's script is unspendable and could be mistaken for a Lightning node ID",
        )
    claims = _claims_wallet(context.wallet, psbt_out)
    path = _check_claim(context, psbt_out, script, where) if claims else context.find(script)
    is_distant = path is not None and path.index not in context.wallet.own_indexes
    with faults_refused("bad-output", where, "the output's script cannot be read"):
        kind, address = describe_script(script, context.wallet.network)
    return SpendOutput(
        index=index,
        amount_sats=_amount(psbt_out.amount, where),
        script_pubkey=script,
        address=address,
        script_type=kind,
        path=None if is_distant else path,
        claims_wallet=claims and not is_distant,
        distant_path=path if is_distant else None,
    )


def _claims_wallet(wallet: PublicWallet, psbt_out: PsbtOut) -> bool:
    origins = [origin for _, origin in psbt_out.taproot_hd_key_paths.values()]
    return claims_wallet(wallet, [*origins, *psbt_out.hd_key_paths.values()])


def _check_claim(context: _Context, psbt_out: PsbtOut, script: bytes, where: str) -> WalletPath:
    path = claimed_path(context.wallet, psbt_out.taproot_hd_key_paths, where)
    if path is None or context.wallet.script(path) != script:
        raise PsbtRefused("foreign-change", where, "the output claims to be the wallet's own and is not")
    tree = {leaf.script for leaf in context.wallet.leaves_at(path)} if psbt_out.taproot_tree else set()
    other_tree = any(script not in tree for _, _, script in psbt_out.taproot_tree)
    if other_tree or psbt_out.taproot_internal_key not in (b"", context.wallet.internal_key(path)):
        raise PsbtRefused(
            "wrong-derivation", where, "the output's internal key or script tree is not the wallet's"
        )
    return path


def _check_amount(raw: bytes, where: str) -> None:
    """Raise PsbtRefused if the 8-byte amount in `raw` is negative or above 21 million BTC."""
    _amount(int.from_bytes(raw[:8], "little", signed=True), where)


def _amount(amount_sats: int, where: str) -> int:
    if not 0 <= amount_sats <= MAX_MONEY_SATS:
        raise PsbtRefused("amount-range", where, "the amount is out of range")
    return amount_sats


def _fee(inputs: tuple[SpendInput, ...], outputs: tuple[SpendOutput, ...]) -> int:
    spent = sum(coin.amount_sats for coin in inputs)
    paid = sum(output.amount_sats for output in outputs)
    if max(spent, paid) > MAX_MONEY_SATS:
        raise PsbtRefused("amount-range", "psbt", "the amounts total more than 21 million BTC")
    if paid > spent:
        raise PsbtRefused(
            "outputs-exceed-inputs", "psbt", f"the outputs exceed the inputs by {paid - spent} sat"
        )
    return spent - paid
