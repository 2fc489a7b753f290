"""Sends an approver's request to the wallet service through every coordinator, and takes the first valid answer."""

from __future__ import annotations

import os
from contextlib import suppress

from assent._client.approver.approver import LOOK_S
from assent._client.settings.chosen_client import RelayError, relay_failure, request_for
from cluster.devices.queries.service_call import ServiceCall
from cluster.errors import PeerError
from cluster.process.device_connection import PersonConnection, now
from cluster.protocol.messages.wallet_relay import likeliest_failure
from cluster.protocol.requests.service.phone_requests import Result, Wish, addressee_of, open_result

__all__ = ["await_answer", "call_service", "start_call"]

_GREETING_S = 5.0


def call_service(connection: PersonConnection, wallet_id: bytes, wish: Wish) -> Result:
    """Return the wallet service's verified answer of any kind. Raise PeerError if none comes."""
    person = connection.person
    connection.wait(lambda: bool(person.relays) or person.is_refused, _GREETING_S)
    call = start_call(connection, wallet_id, wish)
    if (answer := await_answer(connection, call, LOOK_S)) is None:
        raise _failure(connection, call)
    return answer[1]


def start_call(connection: PersonConnection, wallet_id: bytes, wish: Wish) -> ServiceCall:
    """Sign and send a request to the client that serves this device."""
    person = connection.person
    signed = connection.signed_for_service(request_for(connection.datadir, person.roster, wallet_id, wish))
    call, step = person.call_service(signed, now(), os.urandom(32))
    connection.send(step)
    return call


def await_answer(
    connection: PersonConnection, call: ServiceCall, timeout_s: float
) -> tuple[bytes, Result] | None:
    """Return the client's identity key and its answer, or None if that may still come. Raise PeerError if not."""
    answers: list[tuple[bytes, Result]] = []
    finished: set[bytes] = set()

    def is_settled() -> bool:
        for coordinator, reply in call.replies.items():
            if reply.state != "forwarded" and coordinator not in finished:
                finished.add(coordinator)
                with suppress(PeerError):
                    answers.append(open_result(reply.answer, call.request, connection.person.roster))
        return bool(answers) or not any(map(connection.may_answer, set(call.coordinators) - finished))

    if not connection.wait(is_settled, timeout_s):
        return None
    if not answers:
        raise _failure(connection, call)
    return answers[0]


def _failure(connection: PersonConnection, call: ServiceCall) -> RelayError:
    roster = connection.person.roster
    if not call.replies:
        return relay_failure("sent", addressee_of(call.request), roster)
    reply = likeliest_failure(call.replies.values())
    return relay_failure(reply.state, addressee_of(call.request), roster, reply.host)
