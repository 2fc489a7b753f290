"""Lets an approver read the policy of each node, as that node has just signed it."""

from __future__ import annotations

import os
from collections.abc import Callable

from cluster.admin.policy.node_policies import ANSWER_S, NodePolicies, collect_policies
from cluster.process.device_connection import PersonConnection, now
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["read_policies"]


def read_policies(
    connection: PersonConnection, wallet: Wallet, is_cancelled: Callable[[], bool] = lambda: False
) -> NodePolicies:
    """Ask a wallet's nodes through each coordinator in turn. Raise PeerError if no coordinator can be reached."""
    person = connection.person
    search, step = person.look_at_policies(wallet, now(), os.urandom(32))
    try:
        connection.send(step)
        for _ in connection.rounds(until=is_cancelled):
            connection.wait(lambda: is_cancelled() or not search.awaited(person.coordinator), ANSWER_S)
            if search.is_complete or is_cancelled():
                break
    finally:
        person.policy_search = None
    return collect_policies(wallet, person.roster, search).with_digests()
