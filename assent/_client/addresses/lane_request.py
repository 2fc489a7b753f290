"""Ask the first device which addresses a client that was added or enabled later, or a viewer, may hand out.

A client that has not heard of the newcomer would run past any reserved range, and only it knows which indexes it has
used. So a newcomer hands out nothing until the first client has signed its lane and a starting index.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import ClassVar

from assent._client.addresses.lanes import LANE_ADVICE, without_lane
from assent._client.session import ClientSession
from assent.events import Event, Level
from cluster.devices.client_wallets import Proposed
from cluster.devices.queries.service_call import ServiceCall
from cluster.errors import ClusterError, PeerError, StateError, one_line
from cluster.process.device_connection import now
from cluster.process.party import Party
from cluster.protocol.members.lanes import MAX_COUNT, is_first_client
from cluster.protocol.records.journal import UsedRecord, WalletCreationTime
from cluster.protocol.records.log import Body
from cluster.protocol.records.members import LaneRecord
from cluster.protocol.requests.service.phone_requests import (
    PhoneRequest,
    Result,
    open_result,
    write_phone_request,
)
from cluster.protocol.requests.service.wallet_payloads import Failed, GetLane, LaneGiven
from cluster.protocol.wallets.lanes import Lane

__all__ = ["LaneMissing", "fetch_lanes"]

_ANSWER_S = 20.0


class LaneMissing(Event, frozen=True):
    """The first device has not told this one which addresses of a wallet it may hand out."""

    level: ClassVar[Level] = Level.WARNING
    wallet: str
    reason: str

    def describe(self) -> str:
        """Return a warning with the reason."""
        return f"this device cannot hand out addresses of wallet {self.wallet} yet: {self.reason}"


def fetch_lanes(client: ClientSession) -> bool:
    """Ask the first device for the indexes that are missing. Report each failure, and return True if there is none."""
    is_complete = True
    for entry in without_lane(client.party):
        try:
            _store(client.party, entry, _ask(client, entry.charter.wallet_id))
        except ClusterError as error:
            if entry.lane is None:
                client.progress(LaneMissing(entry.charter.name, str(error)))
            is_complete = False
    return is_complete


def _ask(client: ClientSession, wallet_id: bytes) -> LaneGiven:
    party = client.party
    roster = party.need_roster()
    first_client = next((entry.name for entry in roster.first.clients), "")  # lanes are parts of its indexes
    request = PhoneRequest(wallet_id, os.urandom(16), GetLane(), first_client)
    signed = write_phone_request(request, client.keys.identity(), roster)
    with client.line() as connection:
        call, step = connection.client.call_service(signed, now(), os.urandom(32))
        connection.send(step)
        connection.wait(lambda: call.is_over or _answer(party, call) is not None, _ANSWER_S)
    return _given(party, call)


def _answer(party: Party, call: ServiceCall) -> Result | None:
    """Return the answer that the first client has signed for this request, or None."""

    roster_store = party.need_roster_store()
    for reply in call.replies.values():
        with suppress(PeerError):
            signer, result = open_result(reply.answer, call.request, roster_store.roster)
            if is_first_client(roster_store.history, signer):
                return result
    return None


def _given(party: Party, call: ServiceCall) -> LaneGiven:

    answer = _answer(party, call)
    if isinstance(answer, Failed) and answer.code == "reads-only":
        raise StateError(
            "the first client lets other devices only read; "
            "see `assent pages troubleshooting#a-new-client-has-no-addresses`",
            code="no-address-lane",
        )
    if isinstance(answer, Failed):
        raise StateError(one_line(answer.text), code="no-address-lane")
    if not isinstance(answer, LaneGiven) or not answer.slot < answer.count <= MAX_COUNT:
        raise PeerError(
            f"the first device's wallet service did not answer; {LANE_ADVICE}", code="no-address-lane"
        )
    return answer


def _store(party: Party, entry: Proposed, given: LaneGiven) -> None:

    assert entry.wallet is not None  # only finished wallets are listed
    used = given.next_receive, given.next_change
    try:
        entry.wallet.check_claimed_use(*used)
    except ValueError:  # too far ahead to believe; the chain shows which addresses are used
        used = entry.wallet.next_indexes
    at_ms = now().wall_ms
    lane = Lane(given.slot, given.count, given.start)
    if entry.lane and not 0 <= given.start - entry.lane.start < entry.wallet.public.gap_limit // 2:
        lane = entry.lane  # a stolen first device must not end a lane that the owner has started
    records: list[Body] = [LaneRecord(at_ms, lane.slot, lane.count, lane.start), UsedRecord(at_ms, *used)]
    # A late date from a stolen first client would hide coins from a client that takes over.
    if party.is_viewer and given.made_ms and not entry.made_ms:
        records.append(WalletCreationTime(at_ms, given.made_ms))
    party.append_records(*records, wallet_id=entry.charter.wallet_id)
