"""The wallet that the words covered, and the same one again where its key could not be made.

A key generation that failed may have used up the members' host keys of its index, so the next try takes the next ones.
Nothing in it is anybody's choice: each device derives it from the wallet that its owner agreed to.
"""

from __future__ import annotations

from msgspec.structs import replace

from cluster.messages.codec import encode
from cluster.roster.roster import Roster, digest, wallet_keys
from cluster.wallets.charter import Charter, CharterMember
from curve import tagged_hash

__all__ = ["MOST_TRIES", "tries"]

MOST_TRIES = 4


def tries(charter: Charter, roster: Roster) -> dict[bytes, Charter]:
    """What may be proposed of one agreed wallet, in order, each by its digest (32 bytes)."""
    found: dict[bytes, Charter] = {}
    while True:
        found[subject := digest(encode(charter))] = charter
        if len(found) == MOST_TRIES:
            return found
        charter = replace(
            charter,
            wallet_id=tagged_hash("assent/joining/again", subject),
            index=charter.index + 1,
            members=tuple(
                CharterMember(node.identity, *wallet_keys(node, charter.index + 1)) for node in roster.nodes
            ),
        )
