"""The part of `assent policy who-can` that says what a thief of nodes or of a token can take."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from assent.cli.common.call import Call
from assent.cli.policy.wrapping import wrapped
from assent.events import Level
from cluster.errors import ClusterError
from policy.profile.profile import Profile

if TYPE_CHECKING:
    from assent._client.tokens.use import PayingTokens
    from policy.exposure.losses import Loss
    from policy.exposure.survey import Survey
    from policy.exposure.tokens import TokenLoss, TokenSurvey

__all__ = ["loss_lines", "routing_facts", "routing_lines", "token_report"]


def loss_lines(survey: Survey) -> list[str]:
    """Return the lines about stolen nodes."""
    if not any(loss.stolen for loss in survey.losses):
        return ["Whoever steals one node can sign anything: one signature is enough."]
    lines = ["The most that can leave without an approval, if a thief has"]
    for stolen in dict.fromkeys(loss.stolen for loss in survey.losses):
        lines.append(f"  {' and '.join(stolen)}")
        losses = [loss for loss in survey.losses if loss.stolen == stolen]
        for window in dict.fromkeys(str(loss.window) for loss in losses):
            by_payee = {loss.place: loss for loss in losses if str(loss.window) == window}
            anywhere, stranger = by_payee[""], by_payee["a stranger"]
            summary = f"in {window}: {_total(anywhere)}; to an address of his own: {_paid(stranger)}"
            lines += wrapped(summary, "    ", "      ")
            if anywhere.fees_sats != 0:
                lines.append(
                    f"      of the total, burnt in fees: {_bound(anywhere.fees_sats, is_exact=False)}"
                )
            if anywhere.loop_out_sats != 0:
                lines.append(
                    f"      of the total, by loop outs: {_bound(anywhere.loop_out_sats, is_exact=False)}"
                )
    return [*lines, *_unchecked_lines(survey.unchecked), "  What is left of grants comes on top."]


def routing_lines(survey: Survey) -> list[str]:
    """Return the lines about the sums that forwards and loop outs put at risk."""
    return [line for text in survey.routing.sentences() for line in wrapped(f"At risk: {text}.", "", "  ")]


def routing_facts(survey: Survey) -> dict[str, object]:
    """Return the same sums as JSON."""
    risk = survey.routing
    return {
        "forward_open_sats": risk.forward_sats,
        "loop_out_open_sats": risk.loop_out_sats,
        "loop_out_fees": [{"window": str(window), "sats": sats} for window, sats in risk.loop_out_fees],
    }


def _total(loss: Loss) -> str:
    return _bound(loss.total_sats, is_exact=loss.is_total_exact, waits=loss.waits)


def _paid(loss: Loss) -> str:
    return _bound(loss.sats, is_exact=loss.exact, waits=loss.waits)


def _bound(sats: int | None, *, is_exact: bool, waits: bool = False) -> str:
    if not sats:
        return _amount(sats)
    return f"{'' if is_exact else 'at most '}{sats:_}{', some after a wait' if waits else ''}"


def _unchecked_lines(keys: Sequence[str]) -> list[str]:
    text = f"It may be less, because these are assumed not to stop a thief: {', '.join(keys)}."
    return wrapped(text, "  ", "      ") if keys else []


def token_report(
    call: Call, profiles: Mapping[str, Profile], threshold: int
) -> tuple[dict[str, object], list[str]]:
    """Return the JSON and the lines about a stolen token with the scope `pay`, of this client if it has any."""
    from policy.exposure.tokens import Requester, survey_token

    own = _own_tokens(call, next(iter(profiles.values())).network.value)
    requester = Requester(own.client, own.roles) if own else None
    daily = own.daily_sats if own else {}
    survey = survey_token(
        profiles,
        threshold=threshold,
        now_ms=time.time_ns() // 1_000_000,
        requester=requester,
        daily_sats=sum(daily.values()),
    )
    facts: dict[str, object] = {
        "client": own.client if own else None,
        "tokens": own.names if own else (),
        "losses": _loss_facts(survey.losses),
        "connections": [{"name": name, "daily_sats": sats} for name, sats in daily.items()],
        "connection_losses": [{"window": str(w), "total_sats": sats} for w, sats in survey.of_links.items()],
        "machine_losses": _loss_facts(survey.of_machine),
        "unchecked": survey.unchecked,
    }
    title = "The most that a stolen token with scope pay spends without an approval or grant"
    names = (
        wrapped(f"Such tokens of {own.client}: {', '.join(own.names)}.", "  ", "      ")
        if own and own.names
        else []
    )
    lines = [title, *_token_lines(survey.losses), *_unchecked_lines(survey.unchecked), *names]
    return facts, [*lines, *_service_lines(survey, daily)]


def _loss_facts(losses: Sequence[TokenLoss]) -> list[dict[str, object]]:
    return [
        {
            "window": str(loss.window),
            "to_strangers_sats": loss.to_strangers_sats,
            "to_anyone_sats": loss.to_anyone_sats,
            "fees_sats": loss.fees_sats,
        }
        for loss in losses
    ]


def _service_lines(survey: TokenSurvey, daily: Mapping[str, int]) -> Iterator[str]:
    if daily:
        yield "The most that all stolen NWC links spend in that way, fees included"
        yield from [f"  in {window}: {_amount(sats)}" for window, sats in survey.of_links.items()] or [
            "  unknown: give the policies of their channel wallet"
        ]
        sums = ", ".join(f"{name} {sats:_}" for name, sats in daily.items())
        yield from wrapped(f"Their daily sums: {sums}.", "  ", "      ")
    if survey.of_machine:
        yield "Whoever takes the wallet service's machine has no daily sum, and spends at most"
        yield from _token_lines(survey.of_machine)
        yield "  Under any policy, that thief can make channels close by force, at your cost."
        yield "  If a node runs there too, see that node's figures above."


def _own_tokens(call: Call, network: str) -> PayingTokens | None:
    """Return the tokens of this device's client that can pay. This never fails, because the report can do without."""
    from assent._client.tokens.use import paying_tokens
    from assent._device.directory.locating import find_datadir

    try:
        return paying_tokens(find_datadir(call.datadir, network, "client"))
    except ClusterError as error:
        if error.code != "no-datadir":
            call.output.talk(f"cannot read this device's tokens: {error}", Level.WARNING)
        return None


def _token_lines(losses: Sequence[TokenLoss]) -> list[str]:
    texts = [
        f"in {loss.window}: to strangers: {_amount(loss.to_strangers_sats)}; with listed payees: "
        f"{_amount(loss.to_anyone_sats)}; burnt in fees: {_amount(loss.fees_sats)}"
        for loss in losses
    ]
    return [line for text in texts for line in wrapped(text, "  ", "      ")]


def _amount(sats: int | None) -> str:
    return "everything" if sats is None else f"{sats:_}" if sats else "nothing"
