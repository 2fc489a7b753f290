"""Stores what a stopped client needs to go on under its next keys. Each function can be repeated."""

from __future__ import annotations

from assent._client.channels.loop_secrets import reseal_loop_outs
from assent._client.datadir.records import wallets_of_client
from assent._client.deliveries.recorded import reseal_webhooks
from assent._client.payments.driving.renewing import reissue_instructions
from assent._client.settings.device_access import record_default_access
from assent._client.tokens.tokens import read_tokens, reissue_tokens
from cluster.process.device_connection import now
from cluster.process.party import Party
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.members.lanes import is_first_client, own_lane
from cluster.protocol.messages.closing import WITHDRAWN
from cluster.protocol.messages.codec import header_of
from cluster.protocol.records.journal import ClosedRecord, FinalRecord, RequestRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.members import LaneRecord
from cluster.protocol.records.own import BehindSign, ClientBehind, ClientSucceeded
from cluster.protocol.records.payments import WebhooksRecord
from cluster.protocol.records.table import note, read
from cluster.protocol.records.tokens import TokenRevokedRecord

__all__ = ["pass_on_everything", "pass_on_history"]


def pass_on_everything(party: Party, old: ConnectionKeys, new: ConnectionKeys) -> None:
    """Give the next keys the history, and the tokens, instructions and webhooks."""
    _pass_on(party, old, new)
    reseal_webhooks(party, old, new)
    reissue_tokens(party, new)
    reissue_instructions(party, new)


def pass_on_history(party: Party, old: ConnectionKeys, new: ConnectionKeys) -> None:
    """Give the next keys nothing that a thief of the old ones could use, and hold the programs and open payments."""
    from assent._client.takeover.derived import reset_derived

    # No key opens this record, and the log outranks service.yaml after the reset.
    party.append_records(WebhooksRecord(now().wall_ms, ()), ClientBehind(now().wall_ms, BehindSign.STOLEN))
    # An interrupted change may have signed tokens with the next key before the owner knew of the theft.
    signed = read_tokens(party, new.identity().public)
    party.append_records(*(TokenRevokedRecord(now().wall_ms, token.record.id) for token in signed))
    reset_derived(party)
    _pass_on(party, old, new)


def _pass_on(party: Party, old: ConnectionKeys, new: ConnectionKeys) -> None:
    succeeded = note(ClientSucceeded(now().wall_ms, party.part.identity))
    party.append([*_closing_records(party), *_lane_records(party), succeeded])
    record_default_access(party)
    reseal_loop_outs(party, old, new)


def _lane_records(client: Party) -> list[Record]:
    """Return the records that keep the addresses which the first roster gives only to the old key."""
    history, identity = client.need_roster_store().history, client.part.identity
    if is_first_client(history, identity):
        return []
    return [
        note(LaneRecord(now().wall_ms, lane.slot, lane.count, 0), entry.charter.wallet_id)
        for entry in wallets_of_client(client).wallets.values()
        if (lane := own_lane(history, identity, is_proposer=not entry.is_imported))
    ]


def _closing_records(client: Party) -> list[Record]:
    """Return the records that close the old key's open requests, which a repeated command would otherwise resume."""
    at_ms, wallet_ids = now().wall_ms, {}
    for record in client.records:
        entry = read(record) if record.kind in {"request", "final", "closed"} else None
        if isinstance(entry, RequestRecord):
            wallet_ids[header_of(entry.request.letter).request_id] = record.wallet_id
        elif isinstance(entry, FinalRecord | ClosedRecord):
            wallet_ids.pop(entry.request_id, None)
    return [note(ClosedRecord(at_ms, key, WITHDRAWN), wallet_id) for key, wallet_id in wallet_ids.items()]
