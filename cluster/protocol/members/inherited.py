"""The earlier changes that a later node signs by itself, for a wallet that it has helped to make.

A newcomer counts in a wallet once t of its members have signed. A wallet that is made after a replacement would
otherwise shut out every newcomer that the replaced node had admitted.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from cluster.protocol.members.history import History
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Answer


def inherited_changes(history: History, me: bytes, approved: Collection[bytes]) -> frozenset[bytes]:
    """Return the ids of the changes that the predecessors of a node had signed when it joined, and `approved`.

    Call it with the history of that moment, since a stolen predecessor can sign anything later. A seat still gives
    one signature, so nodes that were too few for a wallet stay too few.
    """
    nodes = history.current.nodes
    seat = {key for key in nodes.departed if nodes.last_in_seat(key) == me}
    changes = (epoch.proposal_id for epoch in history.current.line())
    return frozenset(key for key in changes if key in approved or seat & history.signers(key))


def links_to_sign(roster_store: RosterStore, inherited: Collection[bytes]) -> Iterator[bytes]:
    """Yield the ids of the inherited links that lack signatures only in wallets which this node helped to make.

    A wallet that is older than this node needs its owner's approval and the delay, as for any change. A change that
    its owner has refused is left out.
    """
    own = {c.name for c in roster_store.charters.values() if c.participants({roster_store.me})}
    for change in roster_store.open.values():
        vote = roster_store.votes(change.id).get(roster_store.me)
        is_refused = vote is not None and vote.body.answer is Answer.NO
        if (
            change.id in inherited
            and not is_refused
            and roster_store.me not in roster_store.history.signers(change.id)
        ):
            short, link = roster_store.short_wallets(change), roster_store.linked(change.id)
            if link is not None and short and short.keys() <= own:
                yield link
