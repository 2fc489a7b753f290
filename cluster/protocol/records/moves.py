"""A client's record of moving a wallet's coins to its successor."""

from __future__ import annotations

from cluster.protocol.messages.types import Bytes32
from cluster.protocol.records.log import Body


class MoveRecord(Body, frozen=True):
    """The coins of this record's wallet go to the wallet with the id `successor`.

    It is stored before the successor is proposed, and again with `is_finished` once the coins have arrived.
    """

    successor: Bytes32
    is_finished: bool
