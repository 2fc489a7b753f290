"""Checks that clients and approvers can rebuild their state from their records."""

from __future__ import annotations

from worlds.world import World

from cluster.devices.approver.approver_records import ApproverRecords
from cluster.devices.approver.person import Person
from cluster.devices.asked import ClientRequest, requests_spending
from cluster.devices.client import Client
from cluster.devices.client_wallets import ClientWallets


def check_devices(world: World) -> None:
    """Assert that each device's records reproduce its state, except for what coordinators resend."""
    for name, seat in world.seats.items():
        machine = seat.machine
        if isinstance(machine, Person):
            assert ApproverRecords.of(seat.disk) == machine.book, name
        elif isinstance(machine, Client):
            book = ClientWallets.of(seat.disk)
            assert book == machine.book, name
            again = requests_spending(seat.disk, book.by_id, b"")
            for request_id, view in machine.signing.items():
                assert how_it_stands(again[request_id]) == how_it_stands(view.asked), name


def how_it_stands(asked: ClientRequest) -> tuple[object, ...]:
    """Return a request's state without its parsed PSBT, which can differ once more own addresses are known."""
    spend_id = asked.subject.spend_id
    return spend_id, asked.request, asked.expires_at_ms, asked.closed, asked.signed, asked.parts
