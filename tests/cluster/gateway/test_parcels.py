"""The encrypted backups that phones store at the gateway."""

import pytest

from cluster.errors import StateError
from cluster.gateway.phone_backups import PhoneBackups


def test_a_parcel_is_given_for_its_newest_ticket_only(tmp_path):
    parcels = PhoneBackups(tmp_path)
    parcels.keep("phone", b"first")
    parcels.keep("anna", b"hers")
    old = parcels.tickets()["phone"]
    parcels.keep("phone", b"first")
    assert PhoneBackups(tmp_path).give(old) == b"first"
    parcels.keep("phone", b"second")
    with pytest.raises(StateError, check=lambda error: error.code == "backup-too-large"):
        parcels.keep("phone", bytes(1024 * 1024))
    assert parcels.give(parcels.tickets()["phone"]) == b"second"
    for ticket in (old, b"", bytes(16)):
        with pytest.raises(StateError):
            parcels.give(ticket)
