"""The doctor's comparison of a node's policy with its peers' notes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress

from assent._device.policies.noted import notes_at
from assent._device.policies.policies import active_texts
from assent._device.policies.profile_files import profile_of
from assent._device.problems import Problem, ProblemCode
from assent.node import Node
from cluster.admin.control.status_replies import Heads, NodeStatus
from cluster.errors import ClusterError, one_line
from cluster.protocol.messages.changes.holds import HoldKind

__all__ = ["policy_problems"]

_ADDRESS = re.compile("[0-9A-Za-z]{26,90}")
_FIXES = {
    "more-payees": "remove a payee that must not be paid with `assent policy set`, or add it where it is missing",
    "fewer-payees": "add a missing payee with `assent policy allow ADDRESS`, or remove it at the other nodes",
}
_OTHER_FIX = "unless you meant that, correct the policy on the node that is wrong, with `assent policy set`"


def policy_problems(node: Node, status: NodeStatus) -> Iterator[Problem]:
    """Yield each payee, amount and rescue address in which a running node's default policy differs from a peer's."""
    yield from _hold_problems(status.heads)
    notes = notes_at(node.datadir)
    if notes is None or all(policy.wallet for policy in status.policies):
        return
    profile = profile_of(active_texts(node.datadir, ""))
    found = [] if profile.receive_only.value else notes.departures(profile)
    names = _payee_names(node, status) if found else {}
    for departure in found:
        text = _ADDRESS.sub(lambda it: _named(it[0], names), f"this node's policy {departure.text}")
        yield Problem(ProblemCode.POLICIES_DIFFER, text, _FIXES.get(departure.code, _OTHER_FIX))


def _hold_problems(heads: Heads) -> Iterator[Problem]:
    for hold in heads.restored:
        code = ProblemCode.POLICY_OUTDATED if hold.kind is HoldKind.POLICY else ProblemCode.HOLD_RESTORED
        yield Problem(code, hold.text, hold.do)
    if heads.holds_trouble:
        yield Problem(
            ProblemCode.HOLDS_FULL,
            "this node can sign no more holds, so a restore would lose your latest decisions",
            "give it a new key with `assent member replace NAME --new-words`",
        )


def _payee_names(node: Node, status: NodeStatus) -> dict[str, str]:
    names: dict[str, str] = {}
    for wallet in status.wallets:
        with suppress(ClusterError):
            names |= node.payee_names(wallet.name)
    return names


def _named(address: str, names: Mapping[str, str]) -> str:
    return f"{one_line(names[address])} ({address})" if address in names else address
