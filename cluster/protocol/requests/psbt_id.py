"""The PSBT id, which identifies what an owner's or approver's approval covers.

The spend id covers only the transaction. A PSBT contains more, such as the proof that an output pays an
invoice, and both users and policies rely on that. So an approval is valid for one PSBT, in any request that
contains it.
"""

from __future__ import annotations

from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash
from taproot import PsbtRefused
from taproot.framing import read_frame, sized, write_frame

__all__ = ["psbt_id", "without_signing_fields"]

_SIGNING_FIELDS = frozenset({b"\x14", b"\x1b", b"\x1c"})
"""Input key types: TAP_SCRIPT_SIG (BIP 371), MUSIG2_PUB_NONCE and MUSIG2_PARTIAL_SIG (BIP 373)."""


def psbt_id(wallet: Wallet, leaf: str, psbt: bytes) -> bytes:
    """Hash the wallet, the leaf and every byte of the PSBT except co-signers' nonces and signatures.

    Those fields are left out so that an approval stays valid when a co-signer restarts and provides new nonces.
    """
    route = wallet.routes.get(leaf)
    content = without_signing_fields(psbt) if route is not None and route.outsiders else psbt
    return tagged_hash("assent/psbt", wallet.wallet_id, sized(leaf.encode()), content)


def without_signing_fields(psbt: bytes) -> bytes:
    """Return a PSBT without its co-signers' nonces and signatures, and anything else unchanged."""
    try:
        frame = read_frame(psbt)
    except PsbtRefused:  # a stored request that no longer parses; it will never be signed
        return psbt
    inputs = (
        {key: value for key, value in fields.items() if key[:1] not in _SIGNING_FIELDS}
        for fields in frame.inputs
    )
    return write_frame([frame.global_map, *inputs, *frame.outputs])
