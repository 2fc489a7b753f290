"""Decides when a client believes that a request or drill has failed. One coordinator's report is not enough."""

from __future__ import annotations

from cluster.devices.client_views import ENDED, DrillView, SigningView
from cluster.devices.failover import Failover
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import Status
from cluster.protocol.messages.spending.drills import DrillFinal
from cluster.protocol.messages.states import StatusState
from cluster.protocol.records.signer.drills import DrillPassed


def receive_state(failover: Failover, view: SigningView, status: Status, now: Now) -> None:
    """Apply a request's status. A failure is final only if all coordinators report it or signed verdicts
    prove it.
    """
    if (
        status.codes == ("request-unknown",)
        and view.state == StatusState.UNSENT
        and failover.current in view.open_at
    ):
        return  # it lost the request while another coordinator was used, and is sent it again
    try:
        view.receive(status, now.wall_ms)
    except BadMessage:
        view.reset_claims()  # discard everything that this coordinator reported
        failover.doubt(failover.current)
        raise
    given_up = view.final is None and (view.state in ENDED or view.hopeless)
    if not given_up:
        view.given_up_by.clear()  # every coordinator must report the failure again
    elif not view.is_over(now.wall_ms) and not _has_failed_everywhere(failover, view):
        view.reset_claims()


def _has_failed_everywhere(failover: Failover, view: SigningView) -> bool:
    """Like `_asked_all`. Under a backlog, a failover may pass a coordinator before this request had its turn."""
    if not view.given_up_by:
        view.asked_at.clear()
    view.asked_at.add(failover.current)
    if _asked_all(failover, view) and view.asked_at.issuperset(failover.all):
        return True
    failover.doubt(failover.current)
    return False


def settle_drill(
    failover: Failover, drill: DrillView, reply: Status | DrillFinal, sender: bytes, turn: Turn
) -> None:
    """End a drill after a verified reply, unless another coordinator could still complete it."""
    if not drill.over and _drill_ends(failover, drill, sender):
        _end_drill(drill, reply, turn)


def _end_drill(drill: DrillView, reply: Status | DrillFinal, turn: Turn) -> None:
    if isinstance(reply, Status):
        drill.reject(next(iter(reply.codes), "rejected"))
        return
    drill.over = True
    if drill.whole:
        record = DrillPassed(turn.now.wall_ms, drill.drill_id, tuple(sorted(drill.proven)))
        turn.store(record, drill.wallet.wallet_id)


def _drill_ends(failover: Failover, drill: DrillView, sender: bytes) -> bool:
    """Return True if a drill (test signature) is over: all nodes signed, or no other coordinator is left to ask."""
    return drill.whole or (sender == failover.current and _asked_all(failover, drill))


def _asked_all(failover: Failover, view: SigningView | DrillView) -> bool:
    """Note that the current coordinator gave up. Return True if all were tried; otherwise schedule a failover."""
    since = view.given_up_by.setdefault(failover.current, failover.turned)
    if since < failover.turned or len(view.given_up_by) == len(failover.all):
        return True
    failover.doubt(failover.current)
    return False
