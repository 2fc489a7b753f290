"""Prepare to run a coordinator: restrict its file access, and set up phone connections and push notifications."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

from assent._device.directory.locating import RETIRED, SUCCESSOR
from cluster.errors import ClusterError
from cluster.io.storage.datadir import NEXT_KEY, DataDir
from cluster.process.coordinator_watches import OpenPhones
from cluster.process.party import Party
from cluster.process.sandbox import deny_reading, deny_writing
from cluster.process.settings.config import read_config
from cluster.process.settings.gateway_config import GatewayConfig

__all__ = ["hide_device_secrets", "phone_services"]


def hide_device_secrets(datadir: DataDir, networks: Iterable[str]) -> str:
    """Deny the coordinator access to files that could reveal this device's share or authorise payments.

    `datadir` is the coordinator's data directory, which is inside the node's. Return "" on success, or else the
    reason why the system cannot sandbox the process.
    """
    nodes = [DataDir(datadir.root.parent, network) for network in networks]
    logins = [
        file for node in nodes for party in (node, node.beside("client")) for file in _store_login(party)
    ]
    paths = [node.path for node in nodes]
    paths += [datadir.root.parent / name for name in (SUCCESSOR, RETIRED)]
    if credentials := os.environ.get("CREDENTIALS_DIRECTORY"):
        # Any process of a systemd service can read the passphrase there. Only root can list the directory above.
        paths.append(Path(credentials).parent)
    if runtime := os.environ.get("XDG_RUNTIME_DIR"):
        paths.append(Path(runtime))  # the tokens of unlocked terminals
    own = datadir.path.resolve()
    fault = deny_reading(*(path for path in paths if not own.is_relative_to(path.resolve())))
    # Their settings can name commands, which the notifier and the wallet service run outside this sandbox.
    settings = (*paths, datadir.root.parent / "client", datadir.root.parent / NEXT_KEY)
    fault = fault or deny_writing(*(path for path in settings if not own.is_relative_to(path.resolve())))
    # Separately, so that a login in a directory that cannot be listed does not leave the seed readable.
    return fault or deny_reading(*logins)


def _store_login(datadir: DataDir) -> Iterator[Path]:
    """Yield the secret files with which a party logs in to PostgreSQL."""
    try:
        location = read_config(datadir).state_store
    except ClusterError:
        return  # there is no such party, or it cannot start
    if location is None:
        return
    from cluster.io.state_store.config import PostgresLocation

    if isinstance(location, PostgresLocation):
        for file in location.parsed().secret_files:
            # Hiding a file also hides files that are later replaced above it, which would be /etc/resolv.conf.
            if not file.resolve().is_relative_to("/etc"):
                yield file


def phone_services(
    party: Party,
    listen: str | None,
    *,
    serves_page: bool,
    on_failed_notification: Callable[[str], None],
    on_app_bind: Callable[[str], None],
) -> OpenPhones | None:
    """Return a function that starts a coordinator's services for phones, or None if none is configured.

    The services are the gateway (the server that phones connect to) and push notifications. `listen` and
    `serves_page` override the gateway's settings under `door:` in config.yaml. The settings are validated here.
    `on_app_bind` gets the reason why the Android app's listener cannot open, and "" once it has.
    """
    gateway = party.config.door
    if listen is not None or serves_page:
        gateway = gateway or GatewayConfig()
        gateway = replace(gateway, listen=listen or gateway.listen, has_page_listener=True)
        gateway = replace(gateway, serves_page=True, page="") if serves_page else gateway
    if gateway is None and not party.config.tell:
        return None
    from assent._device.phone.gateway import open_phones

    if gateway is not None:
        gateway.check()
    return partial(open_phones, gateway, party, on_failed_notification, on_app_bind=on_app_bind)
