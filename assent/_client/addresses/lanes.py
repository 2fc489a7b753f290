"""Look up the address indexes (see `Lane`) from which a client or viewer hands out addresses."""

from __future__ import annotations

import time

from assent._client.datadir.records import reading_records, wallets_of_client
from cluster.devices.client_wallets import Proposed
from cluster.errors import StateError
from cluster.process.party import Party
from cluster.protocol.members.history import History
from cluster.protocol.members.lanes import is_first_client, is_reserve, kept_lane, newcomer_lane, own_lane
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.records.members import LaneRecord
from cluster.protocol.wallets.lanes import Lane

__all__ = [
    "LANE_ADVICE",
    "lane_for_newcomer",
    "receiving_lane",
    "start_lane",
    "stored_history",
    "without_lane",
]

LANE_ADVICE = (
    "start the first device with `assent run`, and run `assent wallet take` here; "
    "if it runs no wallet service, see `assent pages troubleshooting#a-new-client-has-no-addresses`"
)


def receiving_lane(party: Party, entry: Proposed) -> Lane:
    """Return this party's receiving indexes of a wallet. Raise StateError if it has none.

    Keep the data directory locked until the address is recorded.
    """
    if party.receiver:
        raise StateError(
            f"{party.config.name} is a receiver, which hands out no on-chain addresses; use an owner's device",
            code="no-address-lane",
        )
    history, me = stored_history(party), party.part.identity
    if lane := _lane(history, me, entry):
        return lane
    if newcomer_lane(history, me, 0) is None:
        raise _none_left()
    if is_reserve(history, me):
        raise StateError(
            "this client does not know which addresses the first device has handed out; "
            "run `assent service resume --next-index N`, with N above the last one's index",
            code="no-address-lane",
        )
    raise StateError(
        f"this device has not been given its share of the addresses yet; {LANE_ADVICE}",
        code="no-address-lane",
    )


def lane_for_newcomer(party: Party, entry: Proposed, newcomer: bytes) -> Lane:
    """Return a later party's indexes, above all that this client has handed out. Raise StateError if it cannot.

    No link says that a reserve client is in use, so this client stores that it now keeps to its own quarter.
    """
    history = stored_history(party)
    if not is_first_client(history, party.part.identity):
        raise StateError(
            f"{party.config.name} is not the first client; {LANE_ADVICE}", code="no-address-lane"
        )
    if (lane := newcomer_lane(history, newcomer, entry.next_address)) is None:
        raise _none_left()
    if entry.lane is None and is_reserve(history, newcomer):
        kept = kept_lane(history)
        record = LaneRecord(time.time_ns() // 1_000_000, kept.slot, kept.count, 0)
        party.append_records(record, wallet_id=entry.charter.wallet_id)
    return lane


def start_lane(party: Party, entry: Proposed, start: int, at_ms: int) -> Lane | None:
    """Give a later party its indexes from `start` on, as its owner says, unless it has some. Return those it has."""
    history, me = stored_history(party), party.part.identity
    if _lane(history, me, entry) or (lane := newcomer_lane(history, me, start)) is None:
        return entry.lane
    record = LaneRecord(at_ms, lane.slot, lane.count, start, is_unannounced=is_reserve(history, me))
    party.append_records(record, wallet_id=entry.charter.wallet_id)
    return lane


def without_lane(party: Party) -> list[Proposed]:
    """Return the wallets for which this party is still to ask the first client for indexes."""
    if (
        party.roster is None
        or newcomer_lane(history := stored_history(party), party.part.identity, 0) is None
    ):
        return []
    return [
        entry
        for entry in wallets_of_client(party).wallets.values()
        if entry.is_lane_unannounced or not _lane(history, party.part.identity, entry)
    ]


def _lane(history: History, identity: bytes, entry: Proposed) -> Lane | None:
    return entry.lane or own_lane(history, identity, is_proposer=not entry.is_imported)


def stored_history(party: Party) -> History:
    """Return the links in the records now. Another process may have stored one since `party` was opened."""
    with reading_records(party):
        return (RosterStore.of(party.standing, party.part.identity) or party.need_roster_store()).history


def _none_left() -> StateError:
    return StateError(
        "so many clients and viewers have been added that no share of the addresses is left for this one; "
        "hand out addresses on an earlier device",
        code="no-address-lane",
    )
