"""The dialogues that `assent member replace --new-words` adds to a change of nodes."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence

from assent._client.datadir.records import wallets_of_client
from assent._client.keeping import may_drive, uses_store
from assent._client.members.roster_stores import known_roster_store
from assent._client.settings.service_config import has_public_routes
from assent._client.syncing.state import open_wallet
from assent._device.directory.locating import SUCCESSOR
from assent._device.processes.processes import in_background, stop_device
from assent._device.renewal import renewal
from assent._device.renewal.client_plan import planning_client, read_plan
from assent._device.system_services.installing import is_installed
from assent.cli.common.call import Call
from assent.cli.common.channel_wallets import channel_wallets, fetch_public_receipts
from assent.cli.common.output import words_table
from assent.cli.common.owner import confirm
from assent.cli.joining.terminal_owner import TerminalOwner
from assent.events import Level
from cluster.errors import UsageError
from cluster.features.pairing.protocol.admission.vacancies import NodeVacancy
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened, own_identity_beside
from cluster.process.settings.config import read_config
from cluster.protocol.members.describing import fingerprint
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import digest

__all__ = [
    "absence_warning",
    "book_receipts",
    "fingerprint_table",
    "finish_proposing",
    "renewal_note",
    "restart_device",
    "resume_exchange",
    "with_successor",
]

_NEW_KEYS = {
    "client": (
        "This device's client gets new keys too, and keeps its history and tokens. Open payments go on under the "
        "new keys, but may need their approvals again. Links of apps (NWC) are revoked."
    ),
    "coordinator": (
        "This device's coordinator gets new keys too. Afterwards each phone must open a new link, and each device "
        "that was off must run `assent member connect`; `assent member list` here will show both."
    ),
}

_BECOMES_WRITER = (
    "This computer will then be the client's writer, and each standby must be prepared anew. To keep another "
    "writer, or after the theft of a standby, first run `assent member replace CLIENT --new-words` on the writer."
)
_KEEPS_KEY = (
    "The client on this device has a seed that does not come from this node's, and keeps it. If that may be known "
    "too, also run `assent member replace CLIENT --new-words` on its writer."
)


def absence_warning(me: str, absent: Sequence[str]) -> str:
    """Return what to do about holders that are not connected. Only the owner knows whether one of them is lost."""
    return (
        f"warning: not connected: {', '.join(absent)}. Every holder must receive a new share, so after the delay "
        "switch a spare on, or take a bundle to an air-gapped signer. Only if a node is gone for good, stop here and "
        f"replace it in the same change: `assent member replace {me} NAME --new-words --lost`"
    )


def with_successor(
    call: Call, datadir: DataDir, vacancy: NodeVacancy, kdf_memory_mib: int | None
) -> NodeVacancy:
    """Have the owner confirm and write down the new seed phrase, and return the vacancy with its keys."""
    assert vacancy.own is not None  # checked by the caller
    seats = vacancy.own.seats[1:]
    kinds = [it.kind for it in seats if it.replaces == own_identity_beside(datadir.beside(it.kind).database)]
    for kind in kinds:
        call.output.talk(_NEW_KEYS[kind])
    if "client" in kinds and uses_store(datadir.beside("client")):
        call.output.talk(_BECOMES_WRITER, Level.WARNING)
    elif "client" not in kinds and exists(datadir.beside("client").seed_file):
        call.output.talk(_KEEPS_KEY, Level.WARNING)
    if (store := read_config(datadir).state_store) is not None and store.store_id:
        call.output.talk(
            f"The new node uses the same state store under its default id, since {store.store_id} has the old node's "
            "records; recover it without --store-id."
        )
    question = "Make a new seed phrase, propose this change, and restart this device?"
    confirm(call, question, "not proposed", skip=False)
    call.keep_passphrase(datadir).wipe()
    if "client" in kinds:
        book_receipts(call, datadir.beside("client"))
    if exists(datadir.beside(SUCCESSOR).seed_file):
        call.output.talk("the seed phrase that you wrote down at the last attempt is used again")
    record, passphrase = TerminalOwner(call).record_seed_phrase, call.passphrase.kept[0]
    keys = renewal.make_successor(datadir, vacancy.own.seats, passphrase, record, kdf_memory_mib)
    return dataclasses.replace(vacancy, own_keys=keys)


def book_receipts(call: Call, client: DataDir) -> None:
    """Book the receipts of public routes, which the client's new keys could neither fetch nor verify."""
    if exists(client.seed_file) and may_drive(client) and has_public_routes(client):
        with opened(client, "client") as party:
            for known in channel_wallets(party, wallets_of_client(party)).values():
                with open_wallet(call.output.report, client, known, party) as wallet:
                    fetch_public_receipts(call, wallet)


def finish_proposing(call: Call, datadir: DataDir, roster_store: RosterStore, proposal_id: bytes) -> None:
    """Show the words for the approvers, and restart the device so that it can change over by itself."""
    call.output.talk(f"\n{fingerprint_table(roster_store, proposal_id)}\n")
    call.output.talk(
        "KEEP BOTH seed phrases for now. `assent run` changes over by itself once the change counts, and "
        "`assent member list` shows these words again, and says when the old phrase may be destroyed.",
        Level.WARNING,
    )
    restart_device(call, datadir)


def resume_exchange(call: Call, datadir: DataDir) -> bool:
    """If the new seed phrase counts but the device has not changed over, go on with that and return True."""
    if not renewal.is_due(datadir):
        return False
    call.keep_passphrase(datadir).wipe()
    restart_device(call, datadir)
    call.output.give({"resumed": True}, renewal_note(datadir))
    return True


def restart_device(call: Call, datadir: DataDir) -> None:
    """Run the device anew with the kept passphrase, or say how to restart its system service."""
    if is_installed(datadir):
        advice = (
            "For that, run `assent service install --force` again now, and restart the service. A unit from deploy/, "
            "such as assent@USER, needs only the restart."
        )
        call.output.talk(advice, Level.WARNING)
        return
    # Only a run that began with a successor keeps the passphrase, which it needs to start it.
    try:
        stop_device(datadir)
    except UsageError as error:
        if error.code != "not-running":
            raise
    in_background(call.output.report, datadir, call.passphrase.kept[0])
    call.output.talk("this device has been restarted, and runs in the background; leave it running")


def renewal_note(datadir: DataDir) -> str:
    """Return how far the change to a new seed phrase has got, or "" if there is none."""
    return "\n".join(filter(None, (_node_note(datadir), _client_note(datadir))))


def _client_note(datadir: DataDir) -> str:
    if (client := planning_client(datadir)) is None or (plan := read_plan(client)) is None:
        return ""
    state = f"has not taken its new key: {plan.obstacle}" if plan.obstacle else "waits for its new key"
    return f"the client {state}; `assent member replace {read_config(client).name} --new-words` continues"


def _node_note(datadir: DataDir) -> str:
    if renewal.is_due(datadir):
        return "the new seed phrase counts; if this stays, restart this device with `assent stop` and `assent run`"
    if state := renewal.retirement(datadir):
        return "\n".join((*renewal.reconnection_steps(datadir), state.describe()))
    place = datadir.beside(SUCCESSOR)
    if not exists(place.seed_file):
        return ""
    roster_store, key = known_roster_store(datadir), own_identity_beside(place.database)
    for change in roster_store.open.values():
        if any(new.entry.identity == key for new in change.body.edits.nodes):
            words = fingerprint_table(roster_store, change.id)
            return f"KEEP BOTH seed phrases; approvers are asked for these words:\n\n{words}"
    return "no open change names this device's new seed phrase; `assent member replace NAME --new-words` proposes it"


def fingerprint_table(roster_store: RosterStore, proposal_id: bytes) -> str:
    """Return the words for which the approvers of a change are asked."""
    return words_table(fingerprint(proposal_id, digest(encode(roster_store.history.first))))
