"""Point a regtest client at the private chain of `assent regtest`."""

from __future__ import annotations

from cluster.errors import ConfigError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backend_config import ElectrumBackend
from cluster.process.settings.config import read_config
from cluster.process.settings.config_edit import store_chain

__all__ = ["use_private_chain"]


def use_private_chain(datadir: DataDir, port: int) -> None:
    """Make the Electrum server on this loopback port the client's chain backend.

    Raises:
        ConfigError: the client already has another chain backend.
    """
    config, private = read_config(datadir), (ElectrumBackend("127.0.0.1", port, secure=False),)
    if not config.chain:
        store_chain(datadir, private, config.socks)
    elif config.chain != private:
        raise ConfigError(
            f"{datadir.config_file} already sets another chain backend; remove it with `assent chain use default`",
            code="other-chain-configured",
        )
