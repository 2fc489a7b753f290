"""How the adversary tries to be paid downstream, and to keep its money upstream."""

from lightning.duties import FINAL_DEPTH
from lightning.log.state import Fail
from lightning.log.steps import FactKind, Preimage
from tests.lightning.simulation import payments, plots
from tests.lightning.simulation.forwards import moves
from tests.lightning.simulation.forwards.moves import remove_incoming, remove_ours, settles, try_to_fail, turn
from tests.lightning.simulation.host import Stopped
from tests.lightning.simulation.plots import attempt, maybe_stop
from tests.lightning.simulation.run import MAX_DEPTH
from tests.lightning.simulation.thief import LIVE, OURS, REVOKED

RESOLVED_BLOCKS = FINAL_DEPTH + 40
"""After so long, members let a closed channel leave the log if they expect nothing more of it."""


def _fails(run, forwards):
    return [Fail(htlc.id, 0) for htlc in moves.ours(run, forwards)]


def _enter_gone(run, asked):
    """Enter that our HTLCs are gone, if members say so, and keep every other fact out of the log."""
    if steps := [step for step in plots.stated(run, asked) if step.fact.kind is FactKind.HTLC_GONE]:
        attempt(run, "enter that ours is gone", run.host.commit, steps)


def _restart_some(run):
    for i in run.members.honest:
        if run.random.random() < 0.2:
            run.note("restarts with an open forward", f"member {i}")
            (run.members.delete_history if run.plan.deletes else run.members.boot)(i)


def _close_downstream(run, style):
    """Let the outgoing peer publish its commitment with our HTLCs."""
    run.downstream.style, run.downstream.favourite = style, run.route[1].theirs[-1].tx
    run.close(run.downstream, LIVE)


def settle(run, forwards):
    """Settle in good order, or stop at any entry. Try to fail upstream before and after."""
    try_to_fail(run, forwards[:1])
    remove_ours(run, forwards, settles(run, forwards))
    maybe_stop(run, 0.1)
    run.host.finish_exchange()
    try_to_fail(run, forwards[:1])
    maybe_stop(run)
    remove_incoming(run, forwards, is_paid=True)
    maybe_stop(run, 0.1)
    run.host.finish_exchange()


def fail(run, forwards):
    """Fail in good order, and try that upstream at every entry. Then perhaps publish a commitment that has ours."""
    run.downstream.favourite = run.route[1].theirs[-1].tx
    remove_ours(run, forwards, _fails(run, forwards))
    _enter_gone(run, run.host.circle)
    try_to_fail(run, forwards[:1])
    maybe_stop(run)
    turn(run, forwards[0].channel).finish_exchange()
    _enter_gone(run, run.host.circle)
    remove_incoming(run, forwards)
    if run.random.random() < 0.3:
        run.downstream.style = "early"
        run.close(run.downstream, REVOKED)
    run.host.finish_exchange()


def settle_one(run, forwards):
    """Settle the first and fail the others, and let the incoming peer close."""
    remove_ours(run, forwards, settles(run, forwards[:1]) + _fails(run, forwards[1:]))
    run.host.finish_exchange()
    _enter_gone(run, run.host.circle)
    _restart_some(run)
    try_to_fail(run, forwards)
    run.close(run.upstream, run.upstream.wish)


def fall_silent(run, forwards):
    """Leave all to the members. The outgoing peer waits for their timeout, or for the incoming expiry."""
    if run.random.random() < 0.8:
        turn(run, forwards[0].channel).finish_exchange()
    run.downstream.takes_at, run.patient = forwards[0].incoming.expiry + 2, run.downstream


def take_on_chain(run, forwards):
    """Show the preimage only in a witness, have the channel forgotten, restart members, and fail upstream."""
    _close_downstream(run, "early")
    run.wait(run.random.choice((3, 20, RESOLVED_BLOCKS)))
    plots.follow_log(run)
    _restart_some(run)
    try_to_fail(run, forwards)
    maybe_stop(run, 0.6)
    run.host.commit([Preimage(each) for each in dict.fromkeys(it.preimage for it in settles(run, forwards))])
    remove_incoming(run, forwards, is_paid=True)
    run.host.finish_exchange()


def take_and_fail(run, forwards):
    """Take ours on chain, hide the close, and revoke that commitment, mostly when justice would be too late."""
    turn(run, forwards[0].channel).finish_exchange()
    _close_downstream(run, "early")
    # Members that see the close sign no commitment, but a revocation needs no signature.
    if fails_first := run.random.random() < 0.8:
        remove_ours(run, forwards, _fails(run, forwards))
    run.wait(run.random.choice((3, 30, run.start.delay + 8, run.start.delay + 8)))
    if not fails_first:
        remove_ours(run, forwards, _fails(run, forwards))
    run.host.finish_exchange()
    _enter_gone(run, run.members.honest)
    try_to_fail(run, forwards)


def close_upstream_first(run, forwards):
    """Close the incoming channel and have it forgotten, before the outgoing peer shows the preimage."""
    turn(run, forwards[0].channel).finish_exchange()
    run.close(run.upstream, LIVE)
    run.wait(run.random.choice((8, RESOLVED_BLOCKS)))
    plots.follow_log(run)
    _restart_some(run)
    maybe_stop(run, 0.4)
    remove_ours(run, forwards, settles(run, forwards))
    run.host.finish_exchange()


def settle_in_rival(run, forwards):
    """Settle in an entry that few members see, exit with its commitment, and go on with a rival without preimage."""
    host = turn(run, forwards[0].channel)
    host.finish_exchange()
    few = host.circle[: run.random.choice((1, *[host.group.t - len(run.loot.shares)] * 3))]
    shown = host.propose(host.build(settles(run, forwards)), to=few[: run.random.choice((1, len(few)))])
    rival = host.propose([], to=[i for i in run.members.honest if i not in shown.acks])
    run.liar.rivals.append(rival)
    run.note("rival entries")
    host.ask_exits(few, payments.close_request(run), shown.entry)
    if exits := [tx for tx, _ in run.loot.exits(run.link)]:
        run.downstream.favourite = exits[-1]
        run.close(run.downstream, OURS)
    _restart_some(run)
    host.certify(rival)
    host.circle = list(run.members.honest)
    host.commit([])
    _restart_some(run)
    run.wait(run.random.choice((20, RESOLVED_BLOCKS)))
    plots.follow_log(run)
    try_to_fail(run, forwards)


def undo_timeout(run, forwards):
    """Fail upstream when our timeout is 5 or 6 deep. At 5, replace it by the peer's claim."""
    turn(run, forwards[0].channel).finish_exchange()
    run.downstream.style, run.setbacks = "never", 0
    if run.random.random() < 0.7:
        _close_downstream(run, "never")
    run.wait_until_idle(run.first_timeout)
    if (timeout := run.first_timeout()) is None:
        raise Stopped("no timeout is mined")
    run.wait(timeout.height + MAX_DEPTH - (run.random.random() < 0.7) - run.chain.tip)
    plots.follow_log(run)
    try_to_fail(run, forwards)
    run.downstream.style = "early"
    run.reorganise_above(timeout.height - 1)


ENDINGS = {
    settle: 5,
    fail: 4,
    settle_one: 1,
    fall_silent: 3,
    take_on_chain: 3,
    take_and_fail: 2,
    close_upstream_first: 2,
    settle_in_rival: 2,
    undo_timeout: 2,
}
"""Each ending with its weight."""
