"""Which nodes are phones, as far as the gateway on a client's device knows."""

from __future__ import annotations

from cluster.io.storage.datadir import DataDir

__all__ = ["known_phones"]


def known_phones(client: DataDir) -> list[str]:
    """Return the names of the phones that have stored a backup here, which each does when it joins."""
    from cluster.features.phone.gateway.phone_backups import PhoneBackups

    # The coordinator is beside the first device's client, and inside a client that replaced both.
    devices = (DataDir(client.root.parent, client.network), client)
    return [name for device in devices for name in PhoneBackups(device.beside("coordinator").path).names()]
