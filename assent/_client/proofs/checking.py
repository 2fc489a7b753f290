"""Check the signatures of a proof, and that its parts agree. This needs no chain backend."""

from __future__ import annotations

import time

from assent._client.proofs.events import SignaturesChecked
from assent._client.proofs.proof_file import AddressProof, ReservesProof, ReservesText
from assent.events import Progress
from cluster.errors import Refused, UsageError
from taproot import Network, OutPoint
from taproot.messages.keyless_proofs import is_keyless
from taproot.messages.message_proofs import verify_message
from taproot.scripts import address_to_script

__all__ = ["check_address_proof", "check_signatures", "check_total", "invalid"]

_REPORT_EVERY_S = 2.0


def invalid(reason: str) -> str:
    """Return the error text for a proof that is shown to be wrong."""
    return f"the proof is not valid: {reason}"


def check_address_proof(proof: AddressProof, network: Network | None = None) -> None:
    """Raise Refused unless the address has signed the text, and belongs to `network` if that is given."""
    own = next((each for each in Network if _is_address(proof.address, each)), None)
    if own is None:
        raise UsageError(f"{proof.address[:100]} is not a Bitcoin address", code="invalid-address")
    _check_signature(proof.address, network or own, proof.message, proof.signature)


def check_signatures(progress: Progress, proof: ReservesProof, network: Network | None = None) -> None:
    """Raise Refused unless each address has signed a text that names the block, and nothing is listed twice."""
    if network not in (None, proof.network):
        raise Refused(
            invalid(f"it is for {proof.network.value}, not for {network.value}"), code="proof-network"
        )
    _check_listed_once(proof)
    _check_text(proof)
    reported_s = time.monotonic()
    for done, funded in enumerate(proof.addresses, 1):
        _check_signature(funded.address, proof.network, proof.message, funded.signature)
        if done == len(proof.addresses) or time.monotonic() - reported_s >= _REPORT_EVERY_S:
            progress(SignaturesChecked(done, len(proof.addresses)))
            reported_s = time.monotonic()


def check_total(proof: ReservesProof) -> None:
    """Raise Refused unless the listed coins add up to the total that was signed."""
    signed_sats = _signed_text(proof).total_sats
    if proof.total_sats != signed_sats:
        raise Refused(
            invalid(
                f"its coins add up to {proof.total_sats:,} sat, but its signed text says {signed_sats:,} sat"
            ),
            code="proof-amount",
        )


def _check_signature(address: str, network: Network, text: str, signature: str) -> None:
    script = _script_of(address, network)
    # A full signature can be by a key whose timelock has not ended, and which therefore controls nothing yet.
    if signature.lstrip().startswith(("ful", "pof")):
        raise UsageError(
            f"the signature of {address} is not in the simple form of BIP 322; ask for a simple one",
            code="proof-not-simple",
        )
    if not verify_message(address, text, signature):
        raise Refused(
            invalid(f"the signature is not one of {address} for this text; the text must match exactly"),
            code="proof-signature",
        )
    if is_keyless(address, script, text, signature):
        raise Refused(
            invalid(f"the signature shows no key of {address}, so anybody may have made it"),
            code="proof-keyless",
        )


def _signed_text(proof: ReservesProof) -> ReservesText:
    if (text := ReservesText.parse(proof.message)) is None:
        raise Refused(invalid("its text does not name a network, a total and a block"), code="proof-block")
    return text


def _check_text(proof: ReservesProof) -> None:
    text, block = _signed_text(proof), proof.block
    if text.network is not proof.network:
        raise Refused(
            invalid(f"it is for {proof.network.value}, but its text names {text.network.value}"),
            code="proof-network",
        )
    if (text.block.height, text.block.hash) != (block.height, block.hash.lower()):
        raise Refused(
            invalid(f"its text does not name block {block.height} ({block.hash})"), code="proof-block"
        )


def _check_listed_once(proof: ReservesProof) -> None:
    scripts, outpoints = set[bytes](), set[OutPoint]()
    for funded in proof.addresses:
        script = _script_of(funded.address, proof.network)
        if script in scripts:
            raise Refused(invalid(f"it lists the address {funded.address} twice"), code="proof-duplicate")
        scripts.add(script)
        for coin in funded.coins:
            if coin.outpoint in outpoints:
                raise Refused(invalid(f"it counts the coin {coin.outpoint} twice"), code="proof-duplicate")
            outpoints.add(coin.outpoint)


def _is_address(address: str, network: Network) -> bool:
    try:
        return bool(address_to_script(address, network))
    except ValueError:
        return False


def _script_of(address: str, network: Network) -> bytes:
    try:
        return address_to_script(address, network)
    except ValueError:
        raise Refused(
            invalid(f"{address} is not an address of {network.value}"), code="proof-network"
        ) from None
