"""Takes out of a client's log all that came from the store after its seed was stolen."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from hashlib import sha256
from itertools import chain, islice

from assent._client.stored_log.arrivals import forget_arrivals, head_before
from assent._client.stored_log.downloading import replace_log, set_log_aside
from assent._client.stored_log.events import LogCut
from assent._client.stored_log.remote import has_head, local_log
from assent._client.stored_log.unsettled import Act, ActKind, read_acts, write_acts
from assent._device.renewal.late_loop_outs import late_loop_outs
from assent.events import Progress
from cluster.errors import ClusterError, StateError
from cluster.io.presence import paths_in
from cluster.io.storage.database import remove_with_logs
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.io.storage.witness import Witness
from cluster.process.clock import system_clock
from cluster.process.party import DEVICE_LOCK_TIMEOUT_S
from cluster.protocol.keys.seed import Keys
from cluster.protocol.members.exchange import Offer, accept, everything
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.client.own import DevicesAllowed
from cluster.protocol.records.client.payments import (
    AttemptRecord,
    ChannelRequestRecord,
    Origin,
    PaymentRecord,
    QueuedRecord,
    StopRecord,
)
from cluster.protocol.records.journal import AddressRecord
from cluster.protocol.records.log import Body, Head, Record
from cluster.protocol.records.table import note, read
from policy.profile.wording import sats, shown

__all__ = ["cut_log", "last_trusted_payment_ms", "trusted_roster_store"]

_STORED_AT_ONCE = 2_000


def trusted_roster_store(datadir: DataDir, since_ms: int) -> RosterStore | None:
    """Return the members by the part of the log that `cut_log` keeps, or None if it keeps all.

    Raise StateError if this machine has no such part.
    """
    with datadir.lock(DEVICE_LOCK_TIMEOUT_S):
        if (head := head_before(datadir, since_ms)) is None:
            return None
        with _records_up_to(datadir, head) as records:
            return RosterStore.of(records, b"")


def last_trusted_payment_ms(datadir: DataDir, since_ms: int) -> int | None:
    """Return when the newest payment that `cut_log` keeps was made, or None if it keeps none."""
    if (head := head_before(datadir, since_ms)) is None:
        with local_log(datadir) as log:
            head = log.head
    with datadir.lock(DEVICE_LOCK_TIMEOUT_S), _records_up_to(datadir, head) as records:
        payments = (read(record) for record in records if record.kind == "payment")
        own = (it for it in payments if isinstance(it, PaymentRecord) and it.origin is not Origin.CHAIN)
        return max((payment.at_ms for payment in own), default=None)


def cut_log(
    datadir: DataDir,
    since_ms: int,
    keys: Keys,
    roster_store: RosterStore,
    progress: Progress,
    unseen: Sequence[Record] = (),
) -> None:
    """Go back to the log before the first download since a time, with the links of `roster_store`.

    Of the later records, and of those in `unseen`, keep the open loop outs and list the payments. This contacts no
    store, and can be repeated. Call `reset_derived` afterwards.
    """
    with datadir.lock(DEVICE_LOCK_TIMEOUT_S):
        if (head := head_before(datadir, since_ms)) is None:
            with Store.open(datadir.database) as log:
                _salvage(datadir, log, unseen, keys)
            return
        path = datadir.path / "cut.sqlite3"
        remove_with_logs(path)
        with Store.create(path) as log:
            with _records_up_to(datadir, head) as records:
                while part := list(islice(records, _STORED_AT_ONCE)):
                    log.append(part)
            _add_links(log, roster_store)
            log.append(list(_former_stores(_present_records(datadir))))
            _salvage(datadir, log, chain(_present_records(datadir), unseen), keys)
        aside = set_log_aside(datadir.database)
        replace_log(datadir, path)
        Witness.beside(path).unlink(missing_ok=True)
        forget_arrivals(datadir, since_ms)
    progress(LogCut(head.height, str(aside)))


def _salvage(datadir: DataDir, log: Store, doubtful: Iterable[Record], keys: Keys) -> None:
    known = {(record.kind, sha256(record.body).digest()) for record in log.read()}
    if late := [record for record in doubtful if (record.kind, sha256(record.body).digest()) not in known]:
        list_late_acts(datadir, log, late)
        log.append(late_loop_outs(log, late, keys))


def _former_stores(records: Iterable[Record]) -> Iterator[Record]:
    """A theft may be older than an earlier change of keys, whose log would then pass for another member's."""
    for record in records:
        if record.kind == "former-store":
            with suppress(ValueError):
                yield note(read(record))


@contextmanager
def _records_up_to(datadir: DataDir, head: Head) -> Iterator[Iterator[Record]]:
    """The hash proves the records, so any file that leads to it will do."""
    set_aside = (folder / datadir.database.name for folder in paths_in(datadir.path, "set-aside-*"))
    files = (datadir.database, *filter(os.path.exists, set_aside))  # an unreadable one is skipped
    for file in files if head.height else ():
        try:
            log = Store.open(file)
        except (ClusterError, ValueError):
            continue
        with log:
            if has_head(log, head):
                log.verify(0, head.height)
                yield islice(log.read(), head.height)
                return
    raise StateError(
        "this computer has no copy of the client's log from before that time; use one that has, or restore "
        "an older backup of the store, as `assent pages change-members#replace-a-clients-key` says",
        code="no-trusted-log",
    )


def _present_records(datadir: DataDir) -> Iterator[Record]:
    # The thief may have made this log unreadable.
    with suppress(ClusterError, ValueError), Store.open(datadir.database) as log:
        yield from log.read()


def _add_links(log: Store, source: RosterStore) -> None:
    roster_store = RosterStore.of(log.read(), b"")
    assert roster_store is not None  # a store is turned on only for a client with a roster

    def store(entry: Body) -> None:
        log.append([note(entry)])
        roster_store.apply(entry)

    accept(roster_store, Offer(everything(source).links), system_clock().wall_ms, store)


# Lists for the owner what the records that are left out after a theft say was done. None of it takes effect.


def list_late_acts(datadir: DataDir, trusted: Store, late: Sequence[Record]) -> None:
    """Add to the list of `assent store unsettled`. This can be repeated. Hold the client's lock."""
    entries = (read(record) for record in trusted.read() if record.kind == "payment")
    known = {entry.id: entry for entry in entries if isinstance(entry, PaymentRecord)}
    acts: list[Act] = []
    addresses: dict[bytes, AddressRecord] = {}
    for record in late:
        with suppress(ValueError, KeyError):
            entry = read(record)
            acts += (_act(kind, text, entry) for kind, text in _described(entry, known))
            if (
                isinstance(entry, AddressRecord)
                and entry.index >= addresses.get(record.wallet_id, entry).index
            ):
                addresses[record.wallet_id] = entry
    roster_store = RosterStore.of(
        [r for r in trusted.read() if r.kind in {"roster", "roster-link", "wallet"}], NO_ID
    )
    names = {key: charter.name for key, charter in roster_store.charters.items()} if roster_store else {}
    for wallet_id, last in addresses.items():
        name = names.get(wallet_id, wallet_id.hex()[:12])
        text = f"handed out addresses of wallet {name} up to index {last.index}"
        acts.append(_act(ActKind.HOLD, text, last))
    new = {act.text: act for act in acts}
    write_acts(datadir, [*(act for act in read_acts(datadir) if act.text not in new), *new.values()])


def _act(kind: ActKind, text: str, entry: Body) -> Act:
    at_ms = min(entry.at_ms, system_clock().wall_ms)  # a forged time may be no valid date
    return Act(kind, f"the stolen key {text} (perhaps forged)", at_ms, is_applied=True)


def _described(entry: Body, known: Mapping[bytes, PaymentRecord]) -> Iterator[tuple[ActKind, str]]:
    continued: Sequence[bytes] = ()
    match entry:
        case PaymentRecord() if entry.origin is not Origin.CHAIN:
            yield ActKind.PAYMENT, f"made {_named(entry)}"
        case StopRecord() if entry.payment in known:
            yield ActKind.STOP, f"stopped {_named(known[entry.payment])}"
        case DevicesAllowed(is_chosen=True):
            yield ActKind.REVOCATION, "changed what other devices may do"
        case AttemptRecord():
            continued = entry.payments
        case QueuedRecord():
            continued = entry.members
        case ChannelRequestRecord():
            continued = (entry.payment,)
    yield from ((ActKind.PAYMENT, f"went on with {_named(known[key])}") for key in continued if key in known)


def _named(payment: PaymentRecord) -> str:
    key = f" with key {shown(payment.key, 128)}" if payment.key else ""
    return f"payment {payment.id.hex()[:12]} of {sats(sum(output.sats for output in payment.outputs))}{key}"
