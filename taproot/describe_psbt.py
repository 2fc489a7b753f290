"""Summarises a PSBT for display. Apart from its Lightning swap outputs, the PSBT's claims are not verified."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from taproot.framing import Map, read_frame
from taproot.lightning.swap_fields import MOST_SWAPS, is_about_swap, locked_in, proven
from taproot.locks import Locks
from taproot.refusals import PsbtRefused, faults_refused
from taproot.scripts import describe_script
from taproot.spend import Network, SpendOutput, Swap, Unproven, WalletPath
from taproot.wallet import PublicWallet
from taproot.weights import least_vsize

if TYPE_CHECKING:
    from btclib_wallet.psbt import PsbtIn, PsbtOut

PathOf = Callable[[bytes], WalletPath | None]


class InputFacts(Struct, frozen=True):
    """A summary of one PSBT input.

    `path` is set if the wallet derives the spent script within its gap limit. `leaves`, `nonces`,
    `partial_signatures` and `script_signatures` count the fields of each kind.
    """

    outpoint: str
    amount_sats: int | None
    address: str | None
    path: WalletPath | None
    sequence: int
    leaves: int
    nonces: int
    partial_signatures: int
    script_signatures: int
    key_signature: bool
    final: bool
    refund: Swap | None = None


class OutputFacts(Struct, frozen=True):
    """A summary of one PSBT output. `path` is set if the wallet derives its script within the gap limit."""

    amount_sats: int
    address: str | None
    script: bytes
    path: WalletPath | None
    swap: Swap | None = None
    unproven: Unproven | None = None


class PsbtFacts(Struct, frozen=True):
    """A summary of a PSBT. `fee_sats` is None if an input amount is missing. `vsize` is the minimum signed size."""

    version: int
    txid_hex: str
    tx_version: int
    locktime: int
    inputs: tuple[InputFacts, ...]
    outputs: tuple[OutputFacts, ...]
    fee_sats: int | None
    vsize: int

    @property
    def sent_sats(self) -> int:
        """The total of the outputs that are not known to belong to the wallet."""
        return sum(output.amount_sats for output in self.outputs if output.path is None)

    @property
    def locks(self) -> Locks:
        """The transaction's absolute and relative timelocks."""
        return Locks.of(self.tx_version, self.locktime, [txin.sequence for txin in self.inputs])

    @property
    def stage(self) -> str:
        """The signing progress, as a short phrase for display."""
        if all(txin.final for txin in self.inputs):
            return "complete: ready to broadcast"
        if all(txin.final or txin.key_signature for txin in self.inputs):
            return "signed, not finalised"
        if any(txin.partial_signatures or txin.script_signatures for txin in self.inputs):
            return "partly signed"
        if any(txin.nonces for txin in self.inputs):
            return "nonces given, nothing signed"
        return "nothing signed"


def inspect_psbt(
    psbt: bytes,
    network: Network,
    wallet: PublicWallet | None = None,
    *,
    next_receive: int = 0,
    next_change: int = 0,
) -> PsbtFacts:
    """Return a summary of a PSBT (version 0 or 2), whether unsigned, signed or finalised.

    Args:
        network: the network to encode addresses for.
        wallet: if given, its inputs and change outputs are identified.

    Raises:
        PsbtRefused: the data is not a PSBT, or exceeds the size limits.
    """
    from btclib_wallet.psbt import Psbt

    frame = read_frame(psbt)
    with faults_refused("malformed", "psbt", "the PSBT cannot be read"):
        parsed = Psbt.parse(psbt, check_validity=False)

        def path_of(script: bytes) -> WalletPath | None:
            if wallet is None:
                return None
            return wallet.find(script, next_receive=next_receive, next_change=next_change)

        def own_path_of(script: bytes) -> WalletPath | None:
            return None if wallet is None else wallet.find_own(script)

        prover = wallet if sum(map(is_about_swap, (*frame.inputs, *frame.outputs))) <= MOST_SWAPS else None
        inputs = tuple(
            replace(_input(item, network, path_of), refund=_refund(item, fields, prover))
            for item, fields in zip(parsed.inputs, frame.inputs, strict=True)
        )
        outputs = tuple(
            _with_swap(_output(item, network, own_path_of), fields, prover)
            for item, fields in zip(parsed.outputs, frame.outputs, strict=True)
        )
        amounts = [item.amount_sats for item in inputs]
        known = [amount for amount in amounts if amount is not None]
        fee = sum(known) - sum(item.amount_sats for item in outputs) if len(known) == len(amounts) else None
        tx = parsed.tx
        return PsbtFacts(
            version=frame.version,
            txid_hex=bytes(tx.id).hex(),
            tx_version=parsed.tx_version,
            locktime=parsed.lock_time,
            inputs=inputs,
            outputs=outputs,
            fee_sats=fee,
            vsize=least_vsize(bytes(tx.serialize(include_witness=False, check_validity=False)), len(inputs)),
        )


def _input(psbt_in: PsbtIn, network: Network, path_of: PathOf) -> InputFacts:
    previous = psbt_in.witness_utxo
    if previous is None and psbt_in.non_witness_utxo is not None:
        outputs = psbt_in.non_witness_utxo.vout
        previous = outputs[psbt_in.output_index or 0] if (psbt_in.output_index or 0) < len(outputs) else None
    script = None if previous is None else bytes(previous.script_pub_key.script)
    return InputFacts(
        outpoint=f"{bytes(psbt_in.previous_tx_id).hex()}:{psbt_in.output_index or 0}",
        amount_sats=None if previous is None else previous.value,
        address=None if script is None else describe_script(script, network)[1],
        path=None if script is None else path_of(script),
        sequence=0xFFFFFFFF if psbt_in.sequence is None else psbt_in.sequence,
        leaves=len(psbt_in.taproot_leaf_scripts),
        nonces=len(psbt_in.musig2_pub_nonces),
        partial_signatures=len(psbt_in.musig2_partial_sigs),
        script_signatures=len(psbt_in.taproot_script_spend_signatures),
        key_signature=bool(psbt_in.taproot_key_spend_signature),
        final=bool(psbt_in.final_script_witness.stack or psbt_in.final_script_sig),
    )


def _output(psbt_out: PsbtOut, network: Network, path_of: PathOf) -> OutputFacts:
    if psbt_out.script_pub_key is None or psbt_out.amount is None:
        raise PsbtRefused("missing-field", "psbt", "an output has no script or no amount")
    script = bytes(psbt_out.script_pub_key)
    return OutputFacts(psbt_out.amount, describe_script(script, network)[1], script, path_of(script))


def _refund(psbt_in: PsbtIn, fields: Map, wallet: PublicWallet | None) -> Swap | None:
    if wallet is not None and psbt_in.witness_utxo is not None and is_about_swap(fields):
        with suppress(PsbtRefused):
            return locked_in(fields, bytes(psbt_in.witness_utxo.script_pub_key.script), wallet, "psbt")
    return None


def _with_swap(output: OutputFacts, fields: Map, wallet: PublicWallet | None) -> OutputFacts:
    if not is_about_swap(fields):
        return output
    if wallet is None:
        return replace(
            output,
            unproven=Unproven(
                "swap-output", "the swap's wallet is not available, or the PSBT has too many swaps to verify"
            ),
        )
    plain = SpendOutput(0, output.amount_sats, output.script, output.address, "p2tr", output.path)
    checked = proven(plain, fields, wallet, by_recovery=False)
    return replace(output, swap=checked.swap, unproven=checked.unproven)
