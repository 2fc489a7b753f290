"""Records of a node that checks the attestations of UTXO oracles."""

from __future__ import annotations

from cluster.protocol.messages.oracles import Attested
from cluster.protocol.messages.types import Bytes32, Count
from cluster.protocol.records.log import Body

ORACLE_CONFLICT = "oracle-conflict"
"""The code of the notice that comes with the record."""


class OracleConflict(Body, frozen=True):
    """Two attestations by the oracle `key` that give one block different filters or heights. Stored once per oracle."""

    key: Bytes32
    first: Attested
    second: Attested


class FollowedFrom(Body, frozen=True):
    """The node follows a wallet by block proofs, and charges its budgets for others' spends above this height."""

    wallet_id: Bytes32
    height: Count
