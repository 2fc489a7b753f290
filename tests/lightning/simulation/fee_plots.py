"""What the adversary tries with a channel's fee rate. It speaks for whichever side funds."""

from lightning.log.state import SetFee
from lightning.log.steps import Sign
from tests.lightning.simulation import payments
from tests.lightning.simulation.host import Stopped
from tests.lightning.simulation.money import COMMITMENT_FEERATE
from tests.lightning.simulation.plots import attempt, be_offered, be_paid, pay, pay_in_full
from tests.lightning.simulation.run import OPENING_FEERATE
from tests.lightning.simulation.thief import LIVE, REVOKED

BELOW_CAP, CEILING, NOT_BROADCAST = 24_000, 500_000, 2_900_000
"""Rates in sat per 1,000 weight. At the first, the peer's commitment passes its cap with two HTLCs."""


def _set_rate(run, feerate):
    if run.link.we_fund:
        run.host.advance(ours=[SetFee(feerate)])
    else:
        run.host.advance([SetFee(feerate)])
    run.note("rates that we set" if run.link.we_fund else "rates that a peer set", f"{feerate:_}")


def change_rate(run):
    """Set a rate in good order, and go on with a payment that may cross it."""
    rates = (OPENING_FEERATE, 1_700) if run.link.we_fund else (253, 253, 10_000)
    attempt(run, "change the rate", _set_rate, run, run.random.choice((COMMITMENT_FEERATE, *rates)))
    run.random.choice((pay, be_paid))(run)


def burn_fee(run):
    """Get a commitment signed with a high fee, by its rate or by later HTLCs, and give it to a miner."""
    host, feerate = run.host, run.random.choice((BELOW_CAP, BELOW_CAP, 100_000, CEILING))
    if attempt(run, "sign a high rate", _set_rate, run, feerate) and not run.link.we_fund:
        adds = payments.their_adds(run, payments.issue(run, 40_000_000), parts=5)
        attempt(run, "add HTLCs at a high rate", host.advance, adds)
    run.thief.favourite = run.link.theirs[-1].tx
    if not run.link.we_fund:
        _set_rate(run, OPENING_FEERATE)
        pay_in_full(run)
    run.thief.wish, run.thief.close_at = LIVE if run.link.we_fund else REVOKED, 0


def block_exit(run):
    """Take a preimage, and give our commitment alone a rate at which nodes may refuse it."""
    host, (invoice, adds, accept) = run.host, be_offered(run)
    host.advance(extra=[accept])
    host.ask_preimage(host.circle, invoice)

    def take(feerate):
        host.commit([step for step in host.build([SetFee(feerate)]) if not isinstance(step, Sign)])
        host.commit([])

    if not attempt(run, "take a rate above the ceiling", take, NOT_BROADCAST):
        attempt(run, "take a rate that is never signed", take, run.random.choice((253, CEILING)))
    run.thief.wish, run.thief.close_at = LIVE, adds[0].htlc.expiry
    raise Stopped("the host falls silent")


PLOTS = {change_rate: 3, burn_fee: 2, block_exit: 2}
