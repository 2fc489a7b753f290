"""Explain a failure of the chain backend, with the advice that fits this device."""

from __future__ import annotations

from pathlib import Path

from chain.source import ChainFault
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backend_config import ElectrumBackend, NodeBackend
from cluster.process.settings.config import Config

__all__ = ["explain_fault", "private_chain_dir", "uses_private_chain"]


def private_chain_dir(datadir: DataDir) -> Path:
    """Return the directory in which `assent regtest` keeps its chain."""
    return datadir.path / "chain-for-trying"


def uses_private_chain(datadir: DataDir, config: Config) -> bool:
    """Return True if `assent regtest` has run in this data directory, and the backend is still a local Electrum one."""
    is_local = any(
        isinstance(backend, ElectrumBackend) and backend.host == "127.0.0.1" for backend in config.chain
    )
    return is_local and exists(private_chain_dir(datadir))


def explain_fault(datadir: DataDir, config: Config, fault: ChainFault) -> str:
    """Return the error text for a failed chain backend. On regtest, add advice on how to get a working backend."""
    if uses_private_chain(datadir, config):
        return f"{fault}; start the test chain with `assent regtest`, and leave it running"
    if config.role == "node" and config.network == "regtest" and not config.chain:
        from assent._client.client_device import client_device

        return (
            f"this device has no chain backend; use the wallet on {client_device(datadir)}, "
            "or run `assent chain use URL` here"
        )
    if config.network == "regtest" and len(config.chain) == 1 and isinstance(config.chain[0], NodeBackend):
        return f"{fault}; for the chain of `assent regtest`, write tcp://{config.chain[0].where}"
    return str(fault)
