"""A client's records of moving a wallet's coins to its successor, and of no longer receiving into it."""

from __future__ import annotations

from enum import StrEnum

from cluster.protocol.messages.types import Bytes32
from cluster.protocol.records.log import Body


class MoveRecord(Body, frozen=True):
    """The coins of this record's wallet go to the wallet with the id `successor`.

    It is stored before the successor is proposed, and again with `is_finished` once the coins have arrived.
    """

    successor: Bytes32
    is_finished: bool


class Retirement(StrEnum):
    """Why a client or viewer stopped handing out a wallet's addresses, or that its owner has overridden that."""

    BY_NODES = "by-nodes"
    BY_OWNER = "by-owner"
    OVERRIDDEN = "overridden"


class RetirementRecord(Body, frozen=True):
    """Says whether this record's wallet may receive. It outlasts the nodes whose marks caused it."""

    retirement: Retirement
