"""Which nodes are phones, as far as the node and the gateway on a client's device know, and advice that suits them."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress

from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config

__all__ = ["by_device", "has_gateway", "known_phones"]


def known_phones(client: DataDir) -> list[str]:
    """Return the names of the phones, by their notes or by the backup that each stores here when it joins."""
    from cluster.features.phone.gateway.phone_backups import PhoneBackups

    # The coordinator is beside the first device's client, and inside a client that replaced both.
    devices = (DataDir(client.root.parent, client.network), client)
    stored = []
    for device in devices:
        with suppress(OSError):  # the names only word advice, so they must not stop a payment
            stored += PhoneBackups(device.beside("coordinator").path).names()
    from assent._client.datadir.noted import noted_phones

    return list(dict.fromkeys((*stored, *(name for device in devices for name in noted_phones(device)))))


def has_gateway(datadir: DataDir) -> bool:
    """Return True if the coordinator beside this node or client serves phones."""
    devices = (DataDir(datadir.root.parent, datadir.network), datadir)
    coordinators = (device.beside("coordinator") for device in devices)
    return any(exists(it.config_file) and read_config(it).door is not None for it in coordinators)


def by_device(
    names: Sequence[str], phones: Collection[str], command: str, in_app: str = "open the app"
) -> str:
    """Advise `command` on the computers among `names`, and `in_app` on the phones, which have no terminal."""
    groups = {
        f"run `{command}`": [name for name in names if name not in phones],
        in_app: [name for name in names if name in phones],
    }
    return ", and ".join(f"{act} on {', '.join(group)}" for act, group in groups.items() if group)
