"""The record of a UTXO oracle's proven lie."""

from __future__ import annotations

from cluster.messages.oracles import Attested
from cluster.messages.types import Bytes32
from cluster.records.log import Body

ORACLE_CONFLICT = "oracle-conflict"
"""The code of the notice that comes with the record."""


class OracleConflict(Body, frozen=True):
    """Two attestations by the oracle `key` that give one block different filters or heights. Stored once per oracle."""

    key: Bytes32
    first: Attested
    second: Attested
