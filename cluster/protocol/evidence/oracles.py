"""Evidence that a UTXO oracle lied. Its key alone verifies it: no roster or wallet is needed."""

from __future__ import annotations

from msgspec import Struct

from cluster.protocol.evidence.finding import Finding, NotProven
from cluster.protocol.messages.oracles import Attested
from cluster.protocol.messages.types import Bytes32
from cluster.protocol.oracles.attestations import conflicts, verify_attested


class OracleEvidence(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The claim that the oracle `key` signed two attestations that contradict each other."""

    key: Bytes32
    first: Attested
    second: Attested


def oracle_name(key: bytes) -> str:
    """Return the name of an oracle in evidence. A policy's name for it is only its owner's."""
    return key.hex()[:16]


def prove_conflict(evidence: OracleEvidence) -> Finding:
    """Return what the evidence proves. Raise NotProven if it proves nothing."""
    key = evidence.key
    first, second = verify_attested(key, evidence.first), verify_attested(key, evidence.second)
    if first is None or second is None:
        raise NotProven("an attestation is altered, or is not signed by that oracle")
    if not conflicts(first, second):
        raise NotProven("an honest oracle can sign both attestations")
    what = "filters" if first.filter_hash != second.filter_hash else "heights"
    why = f"it attested two different {what} for block {first.block_hash[::-1].hex()}"
    return Finding(key, oracle_name(key), "oracle", why)
