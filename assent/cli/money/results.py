"""Print the result of a payment or of a dry run."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from assent._client.dry_run import Forecast, Preview
from assent._client.payment import Deliver, PaymentResult
from assent._client.signing_events import with_codes
from assent._client.verdicts import decided
from assent.cli.output import Output
from assent.events import Level
from cluster.messages.kinds import Decision
from cluster.walletdb.states import OnChain
from policy.profile.wording import sats

__all__ = ["advising_to_resume", "payment_printer", "print_preview"]

_STATES = {
    OnChain.CONFIRMED: "is confirmed",
    OnChain.WAITING: "is unconfirmed; `assent history` shows it, and `assent bump` makes it faster",
    OnChain.REPLACED: "was replaced by another transaction of the same coins, which `assent history` shows",
    OnChain.UNKNOWN: "is not known on the chain",
}

_LEVELS = {Decision.APPROVE: Level.APPROVAL, Decision.REFUSE: Level.REFUSAL}


def payment_printer(output: Output) -> Deliver:
    """Return the callback with which a payment workflow prints its result."""
    return partial(_print_payment, output)


@contextmanager
def advising_to_resume(
    output: Output, *, again: bool = False, is_resumable: Callable[[], bool] = lambda: True
) -> Iterator[None]:
    """Tell the user how to resume the payment if Ctrl-C interrupts the `with` block.

    Set `again` if the command was run with `--again`, which forces a duplicate payment. The user is then told
    to leave that option out when resuming.
    """
    try:
        yield
    except KeyboardInterrupt:
        if not output.given and is_resumable():
            repeat = "without --again" if again else "again"
            output.interruption_advice = (
                f"the payment is not cancelled; run the same command {repeat} to resume it"
            )
        raise


def _print_payment(output: Output, result: PaymentResult) -> None:
    output.give(result, f"{result.txid} {_STATES[result.state]}")


def print_preview(output: Output, preview: Preview) -> None:
    """Print a dry run: each node's predicted verdict on stderr, and the draft transaction's summary on stdout."""
    for forecast in preview.verdicts:
        _print_forecast(output, forecast)
    coins = f"{len(preview.coins)} coin{'s' if len(preview.coins) > 1 else ''}"
    summary = output.amounts(f"{coins}, fee {sats(preview.fee_sats)}, change {sats(preview.change_sats)}")
    outcome = f"nobody could be asked: {preview.trouble}" if preview.trouble else "nothing was paid"
    output.give(preview, f"{summary}; {outcome}")


def _print_forecast(output: Output, forecast: Forecast) -> None:
    if forecast.decision is None:
        output.talk(
            f"  {forecast.node}: no answer (it is offline, runs an older release, or declines dry runs)"
        )
        return
    decision = Decision[forecast.decision.upper()]
    text = with_codes(decided(decision, forecast.codes), forecast.codes)
    text += _second_payment(decision, is_no_stricter=bool(forecast.room_for_another))
    output.talk(f"  {forecast.node}: {text}", _LEVELS.get(decision, Level.WARNING))


def _second_payment(decision: Decision, *, is_no_stricter: bool) -> str:
    """Return a clause that says how a node would treat the same payment made a second time, or "".

    In a dry run, a node reveals only whether its verdict on such a repeat would be stricter than `decision`.
    """
    if decision is Decision.APPROVE:
        return f"; it would {'also' if is_no_stricter else 'not'} approve a second one like it right away"
    if decision is Decision.ASK and not is_no_stricter:
        return "; it would delay or refuse a second one like it"
    return ""
