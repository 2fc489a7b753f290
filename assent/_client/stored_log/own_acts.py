"""Finds the acts in a log that is about to be set aside, and keeps them in force when this directory writes again."""

from __future__ import annotations

import time
from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress

from msgspec.structs import replace

from assent._client.datadir.records import wallets_of_client
from assent._client.stored_log.remote import last_writer
from assent._client.stored_log.role import locked_unless_left
from assent._client.stored_log.unsettled import Act, ActKind, read_acts, write_acts
from cluster.errors import ClusterError
from cluster.io.state_store.mark import Mark
from cluster.io.state_store.mark_file import marked_height
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.process.party import Party
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.moves import Retirement, RetirementRecord
from cluster.protocol.records.client.own import (
    BehindSign,
    ClientBehind,
    DevicesAllowed,
    LabelRecord,
    MissedSpend,
)
from cluster.protocol.records.client.payments import (
    AttemptRecord,
    InvoiceRecord,
    Origin,
    PaymentKind,
    PaymentRecord,
    QueuedRecord,
    Role,
    StopReason,
    StopRecord,
)
from cluster.protocol.records.client.tokens import TokenRevokedRecord
from cluster.protocol.records.journal import AddressRecord, FinalRecord, WalletRecord
from cluster.protocol.records.log import NO_WALLET, Body, Record
from cluster.protocol.records.table import note, read
from policy.profile.wording import sats, shown
from taproot.txids import txid_of

__all__ = ["SealedActs", "apply_acts", "hold_record", "list_acts", "list_standby_acts"]

SealedActs = Callable[[Store, Store, int], Iterator[Act]]
"""Finds the acts that only the client's keys can read, from the old log, the new one and their common height."""


def hold_record(sign: BehindSign) -> Record:
    """Return the record that holds programs and open payments in all wallets."""
    return note(ClientBehind(time.time_ns() // 1_000_000, sign))


def list_acts(datadir: DataDir, new: Store, mark: Mark, sealed_acts: SealedActs) -> bool:
    """Add to the list what only the local log has. Return False if `new` has all of it. Hold the client's lock."""
    acts: list[Act] = []
    try:
        with Store.open(datadir.database) as old:
            heights = range(1, min(old.height, new.height) + 1)
            common = bisect_left(heights, True, key=lambda height: old.hash_at(height) != new.hash_at(height))
            if common == old.height:
                return False
            acts.extend(_acts_after(old, common, mark))
            acts.extend(_freezes_after(old, common))
            acts.extend(_unexplained_spends(old, new, common))
            acts.extend(_lost_gateway_payers(old, new, common))
            acts.extend(sealed_acts(old, new, common))
    except (ClusterError, ValueError):
        if not mark.known:  # otherwise the store had to confirm every payment
            acts.append(Act(ActKind.HOLD, "something unknown, since its own log was damaged", _now_ms()))
    known = {(act.text, act.at_ms): act for act in (*read_acts(datadir), *acts)}
    write_acts(datadir, list(known.values()))
    return True


def list_standby_acts(datadir: DataDir, first: int) -> None:
    """List a standby's acts from record number `first` on. They become due only when `list_acts` finds them again."""
    with locked_unless_left(datadir), Store.open(datadir.database) as log:
        first = min(max(first, marked_height(datadir.path)), log.height)
        acts = [*(_act_of(record, has_left=False) for record in log.read(first)), *_freezes_after(log, first)]
        if new := [replace(act, is_applied=True) for act in acts if act]:
            write_acts(datadir, [*read_acts(datadir), *new])


def apply_acts(party: Party) -> None:
    """Repeat the listed stops, revocations and freezes in the new log. Hold the programs for all else."""
    acts = read_acts(party.datadir)
    if not (due := [act for act in acts if not act.is_applied]):
        return
    stops, has_doubt = _repeatable(party.store, [act for act in due if act.kind is ActKind.STOP])
    revocations = (act.record for act in due if act.kind is ActKind.REVOCATION and act.record)
    known = {NO_WALLET, *wallets_of_client(party).by_id}  # only the former log may have a retired wallet
    records = [*stops, *(record for record in revocations if record.wallet_id in known)]
    records += _frozen_again(
        party.store, [act.record for act in due if act.kind is ActKind.FREEZE and act.record]
    )
    if has_doubt or any(act.kind in (ActKind.PAYMENT, ActKind.HOLD) for act in due):
        records.append(hold_record(BehindSign.SET_ASIDE))
    party.append(records)
    write_acts(party.datadir, [replace(act, is_applied=True, record=None) for act in acts])


def _acts_after(old: Store, common: int, mark: Mark) -> Iterator[Act]:
    """A payment or an address counts only if it could leave: without a store, or with the store's confirmation."""
    is_alone = not mark.known or last_writer(old) is None
    for height, record in enumerate(old.read(common), common):
        if act := _act_of(record, has_left=is_alone or height < mark.head.height):
            yield replace(act, since=common)


def _freezes_after(old: Store, common: int) -> Iterator[Act]:
    for (wallet_id, outpoint), label in _coin_labels(old, common).items():
        if label.spendable is False:
            yield Act(ActKind.FREEZE, f"froze the coin {outpoint}", label.at_ms, note(label, wallet_id))


def _frozen_again(log: Store, freezes: Sequence[Record]) -> Iterator[Record]:
    """Yield the freezes, each with the label that its coin has in `log`."""
    labels = _coin_labels(log, 0) if freezes else {}
    for record in freezes:
        freeze = decode(record.body, LabelRecord)
        present = labels.get((record.wallet_id, freeze.ref), freeze)
        yield note(replace(freeze, label=present.label), record.wallet_id)


def _coin_labels(log: Store, first: int) -> dict[tuple[bytes, str], LabelRecord]:
    """Return each coin's last label from record number `first` on, by wallet id and outpoint."""
    return {
        (record.wallet_id, label.ref): label
        for record in log.read(first)
        if record.kind == "label" and (label := decode(record.body, LabelRecord)).kind == "output"
    }


def _unexplained_spends(old: Store, new: Store, common: int) -> Iterator[Act]:
    """A standby is held by every spend of the writer that it sees. Only those that the store lacks too still count."""
    spends = (read(record) for record in old.read(common) if record.kind == "missed-spend")
    missed = {spend.txid: spend.at_ms for spend in spends if isinstance(spend, MissedSpend)}
    for record in new.read(common) if missed else ():
        if isinstance(entry := read(record), AttemptRecord | MissedSpend):
            missed.pop(entry.txid, None)
    for at_ms in missed.values():
        yield Act(ActKind.HOLD, "held the programs for a spend that no log has", at_ms)


def _lost_gateway_payers(old: Store, new: Store, common: int) -> Iterator[Act]:
    """A restored writer records its gateway's list again. That counts only if the store's log allows more."""
    if (own := _last_gateway_access(old, common)) is None or own.payers is None:
        return
    stored = _last_gateway_access(new, 0)
    if stored is None or stored.payers is None or set(stored.payers).difference(own.payers):
        yield _payers_hold(own.payers, own.at_ms)


def _last_gateway_access(log: Store, first: int) -> DevicesAllowed | None:
    entries = [
        decode(record.body, DevicesAllowed) for record in log.read(first) if record.kind == "devices-allowed"
    ]
    return next((entry for entry in reversed(entries) if not entry.is_chosen), None)


def _payers_hold(payers: Sequence[str], at_ms: int) -> Act:
    return Act(ActKind.HOLD, f"let only these nodes pay: {', '.join(payers) or 'none'}", at_ms)


def _act_of(record: Record, *, has_left: bool) -> Act | None:
    entry = read(record)
    match entry:
        case PaymentRecord(kind=PaymentKind.RESCUE | PaymentKind.REFUND):
            return Act(ActKind.RESCUE, f"started the {entry.kind} {entry.id.hex()[:12]}", entry.at_ms)
        case PaymentRecord() if has_left and entry.origin is not Origin.CHAIN:
            return Act(ActKind.PAYMENT, _payment_text(entry), entry.at_ms)
        case StopRecord(reason=StopReason.WITHDRAW | StopReason.CANCEL):
            attempt = f"transaction {entry.txid.hex()[:12]} of " if entry.txid else ""
            text = f"stopped {attempt}payment {entry.payment.hex()[:12]}"
            return Act(ActKind.STOP, text, entry.at_ms, record, entry.payment)
        case AttemptRecord(role=Role.CANCEL):
            text = f"drafted a transaction that cancels payment {entry.payments[0].hex()[:12]}"
            return Act(ActKind.STOP, text, entry.at_ms, record, entry.payments[0])
        case TokenRevokedRecord():
            return Act(ActKind.REVOCATION, f"revoked token {entry.id.hex()[:12]}", entry.at_ms, record)
        case DevicesAllowed(is_chosen=True, may_act=False):
            return Act(ActKind.REVOCATION, "let other devices only read", entry.at_ms, record)
        case RetirementRecord(retirement=Retirement.BY_OWNER):
            return Act(
                ActKind.REVOCATION, f"retired wallet {record.wallet_id.hex()[:16]}", entry.at_ms, record
            )
    return _hold_of(entry, has_left=has_left)


def _hold_of(entry: Body, *, has_left: bool) -> Act | None:
    match entry:
        case DevicesAllowed(is_chosen=True) if entry.payers is not None:
            # Repeating this could allow more than the writer has allowed since.
            return _payers_hold(entry.payers, entry.at_ms)
        case ClientBehind() if entry.sign not in (BehindSign.SPEND, BehindSign.REQUEST):
            return Act(ActKind.HOLD, f"held the programs ({entry.sign})", entry.at_ms)
        case WalletRecord() if has_left:
            return Act(ActKind.HOLD, "added a wallet, which the writer may lack", entry.at_ms)
        case AddressRecord() if has_left:
            return Act(ActKind.HOLD, f"handed out the address with index {entry.index}", entry.at_ms)
        case InvoiceRecord() if has_left:
            return Act(ActKind.HOLD, f"made the invoice {entry.payment_hash.hex()[:12]}", entry.at_ms)
    return None


def _payment_text(payment: PaymentRecord) -> str:
    total_sats = sum(output.sats for output in payment.outputs)
    facts = [sats(total_sats) if total_sats else payment.kind.value]
    if payment.key:
        facts.append(f"key {shown(payment.key, 128)}")
    if payment.note:
        facts.append(f"note {shown(payment.note, 60)}")
    return f"made payment {payment.id.hex()[:12]} ({', '.join(facts)})"


def _repeatable(log: Store, stops: Sequence[Act]) -> tuple[list[Record], bool]:
    """Return the stops of payments that are as they were, and whether another writer has gone on with any other.

    Such a payment may be in a batch or signed by now, and a stop would then wrongly call it unpaid.
    """
    since = {act.payment: act.since for act in reversed(stops)}
    untouched, advanced, stopped = set[bytes](), set[bytes](), set[bytes]()
    for height, entry, payments in _records_about(log, set(since)) if stops else ():
        for payment in payments:
            if height < since[payment]:
                untouched.add(payment)
            elif isinstance(entry, StopRecord) and not entry.txid and entry.payment == payment:
                stopped.add(payment)
            else:
                advanced.add(payment)
    untouched -= advanced | stopped
    return [act.record for act in stops if act.record and act.payment in untouched], bool(advanced - stopped)


def _records_about(log: Store, payments: set[bytes]) -> Iterator[tuple[int, Body, set[bytes]]]:
    """Yield records with their heights, and those of `payments` that they name directly, by batch or by txid."""
    meant = {payment: {payment} for payment in payments}
    for height, record in enumerate(log.read()):
        if not (record.kind.startswith("payment") or record.kind == "final"):
            continue
        entry = read(record)
        names = [getattr(entry, "id", b""), getattr(entry, "payment", b"")]
        names += [*getattr(entry, "payments", ()), *getattr(entry, "members", ())]
        if isinstance(entry, FinalRecord):
            with suppress(ValueError):  # not every signed request gives a whole transaction
                names.append(txid_of(entry.transaction))
        if named := {payment for name in names for payment in meant.get(name, ())}:
            if isinstance(entry, QueuedRecord):
                meant[entry.payment] = named
            elif isinstance(entry, AttemptRecord):
                meant[entry.txid] = named
            yield height, entry, named


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
