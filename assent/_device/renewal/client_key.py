"""A client that takes a new key in its own data directory, alone or together with the node beside it.

Each step can be repeated. Every standby has the client's seed, so losing one of them calls for a new key.
A thief can forge any record in the store, with any date. After a theft the client therefore keeps only the log that
this computer had before it first downloaded the store's after the last safe time. A transaction that was signed for
the thief stays valid until one of its coins is spent.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing, suppress
from typing import ClassVar

from msgspec.structs import replace

from assent._client.channels.loop_secrets import reseal_loop_outs
from assent._client.datadir.records import wallets_of_client
from assent._client.deliveries.recorded import reseal_webhooks
from assent._client.keeping import may_drive, uses_store
from assent._client.members.roster_stores import known_roster_store, node_beside
from assent._client.payments.driving.renewing import reissue_instructions
from assent._client.settings.device_access import record_default_access
from assent._client.tokens.tokens import read_tokens, reissue_tokens
from assent._device.directory.locating import NEXT_KEY
from assent._device.renewal.client_plan import KeyPlan, delete_plan, plan_seed, read_plan, write_plan
from assent._device.renewal.companions import share_roster_store, write_keys
from assent.events import Event, Level, Progress
from cluster.errors import ClusterError, StateError
from cluster.features.pairing.process.carrier import Carrier
from cluster.features.pairing.protocol.admission.invitation import CoordinatorAddress
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private
from cluster.process.control_socket import process_at
from cluster.process.device_connection import now
from cluster.process.party import Party, opened, own_identity_beside, unseal_seed
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import ConnectionKeys, Seed
from cluster.protocol.members.exchange import Offer, accept, everything
from cluster.protocol.members.lanes import is_first_client, own_lane
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.spending.closing import WITHDRAWN
from cluster.protocol.records.client.own import BehindSign, ClientBehind, ClientSucceeded
from cluster.protocol.records.client.payments import WebhooksRecord
from cluster.protocol.records.client.tokens import TokenRevokedRecord
from cluster.protocol.records.journal import ClosedRecord, FinalRecord, RequestRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.members import LaneRecord
from cluster.protocol.records.table import note, read

__all__ = [
    "admitting_roster_store",
    "change_client_key",
    "check_present",
    "check_source",
    "is_key_due",
    "make_next_key",
]


class StoreUnread(Event, frozen=True):
    """After a theft, the old key's log could not be read to its end."""

    level: ClassVar[Level] = Level.WARNING

    def describe(self) -> str:
        """Return what may be missing."""
        return (
            "the state store did not give all of the stolen key's log, so `assent store unsettled` may lack "
            "payments of another writer, and its loop outs are not claimed"
        )


def check_present(client: DataDir) -> None:
    """Raise StateError if another key has replaced this copy's, so that its history may be outdated."""
    members = known_roster_store(node_beside(client) or client).history.current.members
    if own_identity_beside(client.database) not in members:
        raise _outdated()


def _outdated() -> StateError:
    return StateError(
        "this copy has a former key of the client, so its history may be outdated; run this on the present "
        "writer, or add `--stolen --since now` to go on from this history with programs held",
        code="member-removed",
    )


def check_source(client: DataDir, stolen_ms: int | None) -> None:
    """Raise StateError if this copy of a client has no history that its successor could take."""
    if stolen_ms is not None:
        _trusted_roster_store(client, stolen_ms)
    elif not may_drive(client):
        raise StateError(
            "this copy of the client is a standby; run this on the writer, or first run `assent client take-over`, "
            "or after a theft give --stolen instead",
            code="not-writer",
        )


def make_next_key(
    client: DataDir, passphrase: bytes, stolen_ms: int | None, record: Callable[[str, Sequence[str]], None]
) -> KeyPlan:
    """Create the successor's seed, whose phrase `record` has the owner write down.

    That of an earlier attempt is used again, since a withdrawn change can still count.
    """
    place = client.beside(NEXT_KEY)
    if exists(place.seed_file):
        seed = unseal_seed(place, passphrase)
    else:
        seed = Seed(os.urandom(32))
        record(read_config(client).name, seed.words())
    plan = plan_seed(client, seed, passphrase, stolen_ms)
    seed.wipe()
    return plan


def is_key_due(client: DataDir) -> bool:
    """Return True if this device knows that the next key counts, and has not failed to take it."""
    plan = read_plan(client)
    if plan is None or plan.obstacle:
        return False
    return plan.identity in known_roster_store(node_beside(client) or client).history.current.members


def admitting_roster_store(client: DataDir, plan: KeyPlan, passphrase: bytes) -> RosterStore | None:
    """Return the verified links that make the successor a member, or None if there are none yet."""
    if (node := node_beside(client)) is not None:
        roster_store = known_roster_store(node)
    else:
        roster_store = _trusted_roster_store(client, plan.stolen_ms)
        if plan.identity not in roster_store.history.current.members:
            _ask_coordinators(client, roster_store, passphrase)
    return roster_store if plan.identity in roster_store.history.current.members else None


def change_client_key(client: DataDir, passphrase: bytes, progress: Progress) -> KeyPlan | None:
    """Give a stopped client its next key and return the plan, or return None if that key does not count yet."""
    if (plan := read_plan(client)) is None:
        return None
    if own_identity_beside(client.database) != plan.identity:
        try:
            if (roster_store := admitting_roster_store(client, plan, passphrase)) is None:
                _check_not_misled(client)
                return None
            _change(client, plan, roster_store, passphrase, progress)
        except ClusterError as error:
            write_plan(client, replace(plan, obstacle=str(error)))
            raise
    delete_plan(client)
    return plan


def _check_not_misled(client: DataDir) -> None:
    """A forged link must not make `assent run` restart for ever. An earlier obstacle is over."""
    plan = read_plan(client)
    assert plan is not None  # the caller has read it
    write_plan(client, replace(plan, obstacle=""))
    if is_key_due(client):
        raise StateError("the change in this log is not valid; wait for the real one", code="invalid-roster")


def _change(
    client: DataDir, plan: KeyPlan, roster_store: RosterStore, passphrase: bytes, progress: Progress
) -> None:
    if process_at(client.control_socket):
        raise StateError("its wallet service still runs; stop that", code="command-not-applicable")
    place = client.beside(NEXT_KEY)
    with ExitStack() as stack:
        stack.callback((old := unseal_seed(client, passphrase)).wipe)
        stack.callback((new := unseal_seed(place, passphrase)).wipe)
        if new.keys(client.network).identity().public != plan.identity:
            raise StateError(f"{place.seed_file} is not the seed that was proposed", code="wrong-seed")
        if old.keys(client.network).identity().public != plan.identity:  # otherwise only public.json is left
            _choose_log(client, plan, roster_store, old, progress)
            _pass_on(client, plan, roster_store, old, new)
        with opened(client, "client") as party:
            write_keys(
                party, roster_store.history.current.members[plan.identity], new, read_private(place.seed_file)
            )


def _choose_log(
    client: DataDir, plan: KeyPlan, roster_store: RosterStore, old: Seed, progress: Progress
) -> None:
    if plan.stolen_ms is not None:
        from assent._client.takeover.last_look import read_unseen
        from assent._device.renewal.log_cut import cut_log

        keys = old.copy().keys(client.network)
        unseen, is_whole = read_unseen(client, keys) if uses_store(client) else ([], True)
        if not is_whole:
            progress(StoreUnread())
        cut_log(client, plan.stolen_ms, keys, roster_store, progress, unseen)
    elif roster_store.history.current.members[plan.identity].replaces != own_identity_beside(client.database):
        raise _outdated()
    elif uses_store(client):
        from assent._client.stored_log.succeeding import is_moving_to
        from assent._client.takeover.last_look import take_newest_log

        if not is_moving_to(client, plan.identity):
            take_newest_log(client, old.copy().keys(client.network), progress)


def _pass_on(client: DataDir, plan: KeyPlan, roster_store: RosterStore, old: Seed, new: Seed) -> None:
    pass_on = pass_on_everything if plan.stolen_ms is None else pass_on_history
    with opened(client, "client") as party:
        share_roster_store(roster_store, party)
        pass_on(party, old.keys(client.network), new.keys(client.network))
        if uses_store(client) or any(record.kind == "writer" for record in party.standing):
            from assent._client.stored_log.succeeding import begin_move

            begin_move(party, old, new.keys(client.network), is_stolen=plan.stolen_ms is not None)


def _trusted_roster_store(client: DataDir, stolen_ms: int | None) -> RosterStore:
    if stolen_ms is not None:
        from assent._device.renewal.log_cut import trusted_roster_store

        if (roster_store := trusted_roster_store(client, stolen_ms)) is not None:
            with suppress(ClusterError):  # the later links count only if they verify
                accept(
                    roster_store,
                    Offer(everything(known_roster_store(client)).links),
                    now().wall_ms,
                    roster_store.apply,
                )
            return roster_store
    return known_roster_store(client)


def _ask_coordinators(client: DataDir, roster_store: RosterStore, passphrase: bytes) -> None:
    """A coordinator admits only a member's key, so once the change counts, only the new key can learn of it."""
    config, seed = read_config(client), unseal_seed(client.beside(NEXT_KEY), passphrase)
    secret = seed.keys(client.network).transport().secret
    seed.wipe()
    for entry in roster_store.roster.coordinators:
        address = CoordinatorAddress(config.coordinators.get(entry.name, entry.endpoint), entry.transport)
        with closing(Carrier(address, roster_store, secret, config.socks)) as carrier:
            carrier.exchange(roster_store.apply)


# Stores what a stopped client needs to go on under its next keys. Each function can be repeated.


def pass_on_everything(party: Party, old: ConnectionKeys, new: ConnectionKeys) -> None:
    """Give the next keys the history, and the tokens, instructions and webhooks."""
    _pass_records_on(party, old, new)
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
    _pass_records_on(party, old, new)


def _pass_records_on(party: Party, old: ConnectionKeys, new: ConnectionKeys) -> None:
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
