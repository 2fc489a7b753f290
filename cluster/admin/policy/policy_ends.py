"""When a node's own looser policy takes effect, or what it still needs."""

from __future__ import annotations

from cluster.admin.control.end_replies import Act, ChangeEnd
from cluster.protocol.members.statements import TOLERANCE_MS, Timing
from cluster.signer.node.node import Node
from cluster.signer.node.policies.own_changes import ChangeProgress, Pending


def policy_end(node: Node, pending: Pending, standing: ChangeProgress, wall_ms: int) -> ChangeEnd:
    """Return the date at which a pending change applies, or no date while it lacks a consent or a witness."""
    changes, me = node.policies.own, node.roster.name_of(node.me)
    consents, wait_ms = tuple(Act("consent", missing) for missing in standing.missing), standing.wait_ms
    cooldown_ms = standing.rule.cooldown_ms
    runs_again = node.catch_up.is_cut_off and node.catch_up.left_ms(cooldown_ms) > wait_ms + TOLERANCE_MS
    if not consents and not standing.may_ripen and (not wait_ms or (runs_again and not changes.asks_again)):
        return catch_up_end(node, cooldown_ms)
    if not wait_ms:
        return ChangeEnd(None, consents or ((Act("approve-again", me),) if changes.asks_again else ()))
    if changes.asks_again and (consents or pending.terms.id not in changes.ages):
        return ChangeEnd(None, (*consents, Act("approve-later", me, cooldown_ms)))
    if consents:
        return ChangeEnd(None, (*consents, Act("run", me, wait_ms)))
    running = {key for key, peer in node.beats.peers.items() if peer.fresh_ms is not None and not peer.hidden}
    verb = "be-on" if node.members.timing(pending.since, running) is Timing.CALENDAR else "keep-on"
    return ChangeEnd(wall_ms + wait_ms, (Act("approve-then" if changes.asks_again else verb, me),))


def catch_up_end(node: Node, wait_ms: int) -> ChangeEnd:
    """Return what a node that may have missed a refusal needs before a wait of `wait_ms` can end."""
    me = node.roster.name_of(node.me)
    if node.catch_up.is_cut_off:
        return ChangeEnd(None, (Act("connect-or-run", me, node.catch_up.left_ms(wait_ms)),))
    return ChangeEnd(None, (Act("catch-up", me),))
