"""What a channel wallet can send and receive: from the running wallet service, or as last stored. No keys needed."""

from __future__ import annotations

from contextlib import suppress

from msgspec import Struct, msgpack

from assent._client.payment_state.ledger import Ledger
from cluster.errors import ClusterError
from cluster.process.control_socket import process_at
from cluster.protocol.requests.service.channel_results import ChannelWarning

__all__ = ["Capacity", "Totals", "current_capacity", "read_capacity", "read_totals", "store_capacity"]

_SERVICE_S = 6.0
"""How long the wallet service may take before the stored figures are used."""


class Capacity(Struct, frozen=True):
    """What the channels of a wallet could send, before fees, and receive, at the Unix time `as_of_ms`."""

    wallet: str
    sendable_msat: int
    receivable_msat: int
    as_of_ms: int
    warnings: tuple[ChannelWarning, ...] = ()


class Totals(Struct, frozen=True):
    """What a wallet's channels can do together. `ranges_msat` has the smallest and largest receipt of each."""

    sendable_msat: int
    receivable_msat: int
    warnings: tuple[ChannelWarning, ...] = ()
    ranges_msat: tuple[tuple[int, int], ...] = ()


def store_capacity(ledger: Ledger, totals: Totals) -> None:
    """Store the figures and warnings of a status that the host has just shown."""
    with ledger.book.writing() as db:
        db.execute(
            "REPLACE INTO channel_capacity VALUES (1, ?, ?, ?)",
            (totals.sendable_msat, totals.receivable_msat, ledger.now_ms()),
        )
        db.execute("REPLACE INTO channel_totals VALUES (1, ?)", (msgpack.encode(totals),))


def read_totals(ledger: Ledger) -> Totals | None:
    """Return the stored totals, or None."""
    rows = ledger.book.rows("SELECT body FROM channel_totals")
    return msgpack.decode(rows[0][0], type=Totals) if rows else None


def read_capacity(ledger: Ledger, name: str) -> Capacity | None:
    """Return the stored figures of the wallet `name`, or None if its host was never asked."""
    rows = ledger.book.rows("SELECT sendable_msat, receivable_msat, at_ms FROM channel_capacity")
    if not rows:
        return None
    (sendable_msat, receivable_msat, at_ms), totals = rows[0], read_totals(ledger)
    return Capacity(name, sendable_msat, receivable_msat, at_ms, totals.warnings if totals else ())


def current_capacity(ledger: Ledger, name: str) -> Capacity | None:
    """Return the figures that the running wallet service gets from the host, or else the stored ones, if any."""
    if ledger.party is not None and process_at(ledger.party.datadir.control_socket):
        from assent._client.channels.status.showing import list_through_service

        with suppress(ClusterError):  # the stored figures show their age
            if (listed := list_through_service(ledger.party.datadir, name, _SERVICE_S)) is not None:
                return Capacity(
                    name, listed.sendable_msat, listed.receivable_msat, ledger.now_ms(), listed.warnings
                )
    return read_capacity(ledger, name)
