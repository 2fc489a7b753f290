"""The dialogue of `assent member replace CLIENT --new-words`, which gives a client a seed phrase of its own."""

from __future__ import annotations

import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime

from msgspec.structs import replace

from assent._client.keeping import NotKept, unlock_store, uses_store
from assent._client.members.known import node_beside
from assent._client.takeover.starting import begin
from assent._device.members.client_proposal import keys_text, open_proposal, succession
from assent._device.processes.processes import parties_of
from assent._device.renewal.client_key import (
    admitting_roster_store,
    change_client_key,
    check_present,
    check_source,
    make_next_key,
)
from assent._device.renewal.client_plan import KeyPlan, read_plan
from assent._device.renewal.retiring import new_key_news
from assent._device.system_services.installing import is_installed
from assent.cli.common.call import Call
from assent.cli.common.owner import confirm
from assent.cli.joining.terminal_owner import TerminalOwner
from assent.cli.member.new_words import book_receipts, fingerprint_table, restart_device
from assent.cli.member.voting import as_voter, propose, report_outcome
from assent.events import Level
from cluster.admin.dates import local_date
from cluster.admin.members.member_checks import spare_keys
from cluster.errors import StateError, UsageError, Waiting
from cluster.features.pairing.protocol.admission.messages import SeatKeys
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.party import own_identity_beside, unseal_seed
from cluster.process.settings.config import read_config

__all__ = ["propose_keys", "renew_client", "theft_time"]

_KEEPS = (
    "The client keeps its history, tokens and webhooks. Open payments go on, but may need their approvals again. "
    "Links of apps (NWC) are revoked. If a copy may have been stolen, stop here and give --stolen."
)
_KEEPS_AFTER_THEFT = (
    "The client keeps what this computer had before {time}, and what it has written itself without taking the "
    "store's log: {payments}. Its tokens and webhooks end, and its programs and open payments are held.\n"
    "The thief can act until this change counts; run `assent member suspend {name}` on every node now."
)


def theft_time(text: str, plan: KeyPlan | None) -> int:
    """Parse --since into milliseconds. A time without a zone is local."""
    if text == "now" and plan is not None and plan.stolen_ms is not None:
        return plan.stolen_ms  # a repeat must not trust what the thief has written meanwhile
    now_ms = time.time_ns() // 1_000_000
    with suppress(ValueError, OverflowError, OSError):
        at_ms = now_ms if text == "now" else int(datetime.fromisoformat(text).timestamp() * 1000)
        if 0 <= at_ms <= now_ms:
            return at_ms
    raise UsageError(
        "--stolen needs --since with a past time at which the seed was surely safe, such as 2026-03-01T18:00",
        code="invalid-date",
    )


def renew_client(call: Call, client: DataDir, stolen_ms: int | None, spares: Sequence[str]) -> None:
    """Take the next step: make the seed, propose its keys, or change over to them."""
    plan = read_plan(client)
    if plan is None or stolen_ms not in (None, plan.stolen_ms):
        plan = _plan(call, client, stolen_ms)
    else:
        call.keep_passphrase(client).wipe()
        client.next_key_date_file.touch(0o600)
    if admitting_roster_store(client, plan, call.passphrase.kept[0]) is not None:
        _change_over(call, client, plan)
        return
    if plan.stolen_ms is None:
        check_present(client)
    name, keys = read_config(client).name, SeatKeys(plan.identity, plan.transport)
    if node_beside(client) is not None:
        propose_keys(call, name, keys, spares)
    else:
        text = keys_text(name, keys)
        call.output.give(
            {"client": name, "keys": text, "changed": False},
            f"unless it is proposed already, run this on a node:\n\n    assent member replace {name} --keys {text}\n",
        )
    call.output.talk(
        "Once the change counts, `assent run` takes the new key, and so does a repeat of this command."
    )
    if _is_running(call.locate()):
        restart_device(call, call.locate())


def propose_keys(call: Call, name: str, keys: SeatKeys, spares: Sequence[str]) -> None:
    """Propose a client's next keys unless that has been done, and show the words for the approvers."""
    with as_voter(call) as voter:
        if (change_id := open_proposal(voter.roster_store(), keys.identity)) is not None:
            report_outcome(call, voter, change_id.hex(), "proposed")
        else:
            shown = voter.shown()
            propose(
                call,
                voter,
                replace(succession(shown, name, keys), spares=spare_keys(shown, spares)),
                yes=False,
            )
        if (change_id := open_proposal(roster_store := voter.roster_store(), keys.identity)) is not None:
            words = fingerprint_table(roster_store, change_id)
            call.output.talk(
                f"\nThe others run `assent member approve`, which asks for these words:\n\n{words}\n"
            )


def _plan(call: Call, client: DataDir, stolen_ms: int | None) -> KeyPlan:
    check_source(client, stolen_ms)
    if stolen_ms is None:
        check_present(client)
        call.output.talk(_KEEPS)
    else:
        call.output.talk(_theft_warning(client, stolen_ms), Level.WARNING)

    def record(name: str, words: Sequence[str]) -> None:
        if not sys.stdin.isatty():
            raise UsageError("this command needs a terminal, to show the seed phrase", code="no-terminal")
        TerminalOwner(call).record_seed_phrase(name, words)

    confirm(call, "Give the client a new seed phrase, and restart this device?", "not confirmed", skip=False)
    call.keep_passphrase(client).wipe()
    if stolen_ms is None:
        book_receipts(call, client)
    return make_next_key(client, call.passphrase.kept[0], stolen_ms, record)


def _theft_warning(client: DataDir, stolen_ms: int) -> str:
    from assent._device.renewal.log_cut import last_trusted_payment_ms

    paid_ms = last_trusted_payment_ms(client, stolen_ms)
    return _KEEPS_AFTER_THEFT.format(
        time=local_date(stolen_ms, with_zone=True),
        payments="NO payments"
        if paid_ms is None
        else f"the payments up to {local_date(paid_ms, with_zone=True)}",
        name=read_config(client).name,
    )


def _change_over(call: Call, client: DataDir, plan: KeyPlan) -> None:
    device, name = call.locate(), read_config(client).name
    if not _is_running(device):
        change_client_key(client, call.passphrase.kept[0], call.output.report)
    elif is_installed(device):
        raise Waiting(
            "the new key counts; stop this device's service, run this again, and start the service",
            code="member-pending",
        )
    else:
        restart_device(call, device)
    if own_identity_beside(client.database) != plan.identity:
        obstacle = (read_plan(client) or plan).obstacle
        raise StateError(f"{name} has not taken its new key: {obstacle}", code="command-not-applicable")
    if uses_store(client) and not _is_running(device):
        _upload(call, client)
    call.output.give({"client": name, "changed": True}, new_key_news(client, plan).text)


def _upload(call: Call, client: DataDir) -> None:
    from assent._client.stored_log.uploader import forget_uploader

    forget_uploader(client)
    unlock_store(client, unseal_seed(client, call.passphrase.kept[0]).keys(client.network))
    try:
        begin(client, call.output.report)
    except NotKept as error:
        call.output.talk(f"warning: {error}; `assent run` finishes the upload", Level.WARNING)


def _is_running(device: DataDir) -> bool:
    return any(process_at(party.control_socket) for party in parties_of(device).values())
