"""Ask a device's owner to acknowledge the risk of mainnet, and store that as `allow_mainnet` in config.yaml."""

from __future__ import annotations

from collections.abc import Callable

from cluster.features.pairing.protocol.mainnet import check_acknowledgement
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import COMPANION_ROLES, read_config
from cluster.process.settings.config_edit import store_allow_mainnet

__all__ = ["acknowledge_mainnet", "device_parties"]


def acknowledge_mainnet(datadir: DataDir, ask: Callable[[], str]) -> None:
    """Have a mainnet device's owner type the acknowledgement unless it is stored. Raise ConfigError if they do not.

    It is stored in each data directory that the device already has. `ask` shows the warning and returns the reply.
    """
    parties = device_parties(datadir)
    if datadir not in parties or not read_config(datadir).allow_mainnet:
        check_acknowledgement(ask())
    for party in parties:
        if not read_config(party).allow_mainnet:
            store_allow_mainnet(party)


def device_parties(datadir: DataDir) -> list[DataDir]:
    """Return the data directories that exist on a device: its coordinator's, its client's, and `datadir`."""
    return [party for party in (*map(datadir.beside, COMPANION_ROLES), datadir) if exists(party.config_file)]
