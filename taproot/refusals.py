"""The codes for refusing a PSBT, and the exception that carries them.

A refusal gives the location and the reason in one sentence. Codes are stable and are sent to peers. Texts are
for people and may include a library's error message, truncated and made printable.
"""

from msgspec import Struct

from taproot.spend import Unproven

REFUSALS = {
    # the frame
    "too-large": "the PSBT exceeds the limit on bytes, inputs or outputs",
    "malformed": "not a PSBT, or a broken one",
    "trailing-bytes": "bytes after the end of the PSBT",
    "non-canonical": "a number or transaction that is not canonically encoded",
    "duplicate-key": "a duplicate key in a map",
    "psbt-version": "neither version 0 nor version 2",
    "missing-field": "a required field is missing",
    "reading-disagreement": "our parser and btclib disagree",
    # the inputs
    "no-inputs": "the transaction has no inputs",
    "duplicate-input": "the same UTXO is spent twice",
    "missing-prevout": "an input without its witness UTXO",
    "prevout-mismatch": "the previous transaction does not match the outpoint, amount or script",
    "already-signed": "an input that carries a signature, final or not",
    "script-path": "an input with script leaves in a wallet that has none, or an invalid swap refund",
    "unknown-leaf": "a script leaf, or a merkle root, that this wallet has not registered",
    "lock-time": "the transaction does not satisfy the recovery leaf's lock time",
    "musig2-fields": "MuSig2 fields (BIP 373) that are half-filled, malformed or contradict one another",
    "sighash-type": "a sighash type other than absent, DEFAULT or ALL",
    "foreign-input": "an input that this wallet does not derive",
    "wrong-derivation": "a derivation field, internal key or path that is not what the wallet derives",
    # the outputs
    "no-outputs": "the transaction has no outputs",
    "foreign-change": "an output that claims to be the wallet's and is not",
    "bad-output": "an output script that cannot be read",
    # the amounts
    "amount-range": "an amount below zero or above 21 million BTC",
    "outputs-exceed-inputs": "the outputs exceed the inputs",
    # the signatures
    "sighash-disagreement": "btclib and wally compute different sighashes",
    "sighash-failed": "a library failed to compute a sighash",
    "output-key": "the tweaks, or a control block, do not lead to the output key",
    "wrong-signature": "a signature that does not verify",
    "wrong-final": "a final transaction that is not the one asked for",
}

_LONGEST_TEXT = 160


class PsbtRefused(Exception):
    """A PSBT was refused, with a stable code for programs and a sentence for people.

    Attributes:
        code: a key of `REFUSALS`, safe to send to peers.
        where: the location, such as "psbt", "input 3" or "output 0".
        text: what is wrong, in one sentence.
    """

    def __init__(self, code: str, where: str, text: str) -> None:
        assert code in REFUSALS, code
        super().__init__(code, where, text)
        self.code = code
        self.where = where
        self.text = text

    def __str__(self) -> str:
        return f"{self.where}: {self.text} [{self.code}]"


class faults_refused(Struct):  # noqa: N801
    """A context manager that converts any exception except MemoryError into `PsbtRefused`."""

    code: str
    where: str
    text: str

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, fault: BaseException | None, trace: object) -> None:
        if isinstance(fault, Exception) and not isinstance(fault, PsbtRefused | MemoryError):
            raise PsbtRefused(self.code, self.where, f"{self.text}: {_printable(fault)}") from fault


def _printable(fault: Exception) -> str:
    message = f"{type(fault).__name__} {fault}"[:_LONGEST_TEXT]
    return "".join(char if " " <= char <= "~" else "?" for char in message)


class NotProven(ValueError):
    """An invoice or swap failed verification. `why` holds the code and the reason."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(text)
        self.why = Unproven(code, text)
