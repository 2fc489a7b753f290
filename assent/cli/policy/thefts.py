"""The part of `assent policy who-can` that says what a thief of nodes or of a token can take."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import TYPE_CHECKING

from assent.cli.call import Call
from assent.cli.policy.wrapping import wrapped
from assent.events import Level
from cluster.errors import ClusterError
from policy.profile.profile import Profile

if TYPE_CHECKING:
    from assent._client.token_use import PayingTokens
    from policy.exposure.losses import Loss
    from policy.exposure.survey import Survey
    from policy.exposure.tokens import TokenSurvey

__all__ = ["loss_lines", "token_report"]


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
            summary = f"in {window}: {_loss(anywhere)}; to an address of his own: {_loss(stranger)}"
            lines += wrapped(summary, "    ", "      ")
    return lines


def _loss(loss: Loss) -> str:
    if loss.sats is None:
        return "everything"
    if not loss.sats:
        return "nothing"
    return f"{'' if loss.exact else 'at most '}{loss.sats:_}{', some after a wait' if loss.waits else ''}"


def token_report(
    call: Call, profiles: Mapping[str, Profile], threshold: int
) -> tuple[dict[str, object], list[str]]:
    """Return the JSON and the lines about a stolen token with the scope `pay`, of this client if it has any."""
    from policy.exposure.tokens import Requester, survey_token

    own = _own_tokens(call, next(iter(profiles.values())).network.value)
    requester = Requester(own.client, own.roles) if own else None
    survey = survey_token(
        profiles, threshold=threshold, now_ms=time.time_ns() // 1_000_000, requester=requester
    )
    facts: dict[str, object] = {
        "client": own.client if own else None,
        "tokens": own.names if own else (),
        "losses": [
            {
                "window": str(loss.window),
                "to_strangers_sats": loss.to_strangers_sats,
                "to_anyone_sats": loss.to_anyone_sats,
                "fees_sats": loss.fees_sats,
            }
            for loss in survey.losses
        ],
        "unchecked": survey.unchecked,
    }
    title = "The most that a stolen token with scope pay spends without an approval or grant"
    names = wrapped(f"Such tokens of {own.client}: {', '.join(own.names)}.", "  ", "      ") if own else []
    return facts, [title, *_token_lines(survey), *names]


def _own_tokens(call: Call, network: str) -> PayingTokens | None:
    """Return the tokens of this device's client that can pay. This never fails, because the report can do without."""
    from assent._client.token_use import paying_tokens
    from assent._device.locating import find_datadir

    try:
        return paying_tokens(find_datadir(call.datadir, network, "client"))
    except ClusterError as error:
        if error.code != "no-datadir":
            call.output.talk(f"cannot read this device's tokens: {error}", Level.WARNING)
        return None


def _token_lines(survey: TokenSurvey) -> list[str]:
    texts = [
        f"in {loss.window}: to strangers: {_amount(loss.to_strangers_sats)}; with listed payees: "
        f"{_amount(loss.to_anyone_sats)}; burnt in fees: {_amount(loss.fees_sats)}"
        for loss in survey.losses
    ]
    if survey.unchecked:
        texts.append(f"It may be more, because these were not analysed: {', '.join(survey.unchecked)}.")
    return [line for text in texts for line in wrapped(text, "  ", "      ")]


def _amount(sats: int | None) -> str:
    return "everything" if sats is None else f"{sats:_}" if sats else "nothing"
