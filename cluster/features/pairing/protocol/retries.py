"""Derives the charters with which a newly paired cluster retries a failed key generation.

A ChillDKG host key may be unsafe to reuse after a failure, so each retry's charter uses the next key index.
Every device computes these charters from the approved one, so no party can change the wallet in a retry.
"""

from __future__ import annotations

from msgspec.structs import replace

from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import Roster, digest, wallet_keys
from cluster.protocol.wallets.charter import Charter, CharterMember
from curve import tagged_hash

__all__ = ["MAX_ATTEMPTS", "tries"]

MAX_ATTEMPTS = 4


def tries(charter: Charter, roster: Roster) -> dict[bytes, Charter]:
    """Return the approved charter, then the charters to retry with if key generation fails, keyed by digest."""
    charters: dict[bytes, Charter] = {}
    while True:
        charters[subject := digest(encode(charter))] = charter
        if len(charters) == MAX_ATTEMPTS:
            return charters
        charter = replace(
            charter,
            wallet_id=tagged_hash("assent/joining/again", subject),
            index=charter.index + 1,
            members=tuple(
                CharterMember(node.identity, *wallet_keys(node, charter.index + 1)) for node in roster.nodes
            ),
        )
