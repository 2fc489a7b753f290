"""Lists for the owner what the records that are left out after a theft say was done. None of it takes effect."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from assent._client.stored_log.unsettled import Act, ActKind, read_acts, write_acts
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.process.clock import system_clock
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.journal import AddressRecord
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.own import DevicesAllowed
from cluster.protocol.records.payments import (
    AttemptRecord,
    ChannelRequestRecord,
    Origin,
    PaymentRecord,
    QueuedRecord,
    StopRecord,
)
from cluster.protocol.records.table import read
from policy.profile.wording import sats, shown

__all__ = ["list_late_acts"]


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
