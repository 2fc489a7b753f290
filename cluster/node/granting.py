"""What the owner says of grants: a new one, or the end of one."""

from __future__ import annotations

from cluster.judge.grants import Grants
from cluster.machine.turn import Turn
from cluster.node.keygen import KeygenHandler
from cluster.node.owner_commands import GrantEnded, GrantGiven
from cluster.records.journal import GrantRecord, GrantRevoked


def heed_grant(said: GrantGiven | GrantEnded, grants: Grants, keygen: KeygenHandler, turn: Turn) -> None:
    """Take a grant or end one; ValueError for one that makes no sense. What is open is to be judged again."""
    now_ms = turn.now.wall_ms
    entry: GrantRecord | GrantRevoked
    if isinstance(said, GrantGiven):
        wallet_id = grants.check_new(said.grant, said.signature, keygen.roles_of, now_ms).wallet_id
        entry = GrantRecord(now_ms, said.grant, said.signature)
    else:
        wallet_id = grants.find(said.grant_id).wallet_id
        entry = GrantRevoked(now_ms, said.grant_id)
    turn.store(entry, wallet_id)
