"""Asks the nodes for the verdicts that they would give on a transaction."""

from __future__ import annotations

import os
from collections.abc import Collection

from msgspec import Struct

from assent._client.session import ClientSession
from cluster.devices.dry_run import DryRunVerdicts
from cluster.errors import AuthenticationError, PeerError
from cluster.process.device_connection import ClientConnection, now
from cluster.protocol.messages.kinds import Decision, DryRunReply
from cluster.protocol.requests.subject import Subject

__all__ = ["Forecast", "dry_run", "forecast"]

_ANSWER_S = 3.0
"""How long to wait for the nodes that the coordinator reports as online."""


class Forecast(Struct, frozen=True):
    """One node's answer to a dry run: the verdict that it would give if the payment were real.

    `decision` is None if the node did not answer. `room_for_another` is True if making the same payment a
    second time would not get a stricter verdict, for example by exceeding a spending limit. `other_release`
    names both releases if the node did not answer because it runs another, and is otherwise empty. `rejected_by`
    names the approvers whom the node would ask because they have lately rejected a payment to these payees.
    """

    node: str
    decision: str | None
    codes: tuple[str, ...]
    room_for_another: bool | None
    other_release: str = ""
    rejected_by: tuple[str, ...] = ()


def forecast(client: ClientSession, subject: Subject) -> tuple[tuple[Forecast, ...], str]:
    """Return each node's answer to a dry run of `subject`, and the error message if they could not be asked."""
    trial, trouble = dry_run(client, subject)
    roster = client.party.need_roster()
    forecasts = tuple(
        _forecast(roster.name_of(node), trial.said.get(node), trial.other_releases.get(node, ""))
        for node in trial.nodes
    )
    return forecasts, trouble


def dry_run(
    client: ClientSession, subject: Subject, awaited: Collection[bytes] = ()
) -> tuple[DryRunVerdicts, str]:
    """Act as `forecast`, but return the replies as the nodes sent them. Wait only for `awaited`, if given."""
    trial, trouble = DryRunVerdicts(subject), ""
    try:
        with client.line() as connection:
            trial, step = connection.client.start_trial(subject, now(), os.urandom(32))
            connection.send(step)
            connection.wait(lambda: _all_answered(connection, trial, awaited or trial.nodes), _ANSWER_S)
            trial.other_releases.update(connection.client.members.mismatches())
    except (AuthenticationError, PeerError) as error:
        trouble = str(error)
    return trial, trouble


def _all_answered(connection: ClientConnection, trial: DryRunVerdicts, nodes: Collection[bytes]) -> bool:
    """Return True once `nodes` have answered the dry run, not counting nodes that are reported to be offline."""
    reported = connection.client.cluster.nodes
    expected = {node for node in nodes if node not in reported or reported[node].reach == "online"}
    return trial.said.keys() >= expected


def _forecast(node: str, answer: DryRunReply | None, other_release: str) -> Forecast:
    if answer is None:
        return Forecast(node, None, (), None, other_release)
    decision = Decision(answer.decision).name.lower()
    return Forecast(node, decision, answer.codes, answer.again, rejected_by=answer.report.people)
