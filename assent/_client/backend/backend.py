"""Test a chain backend."""

from __future__ import annotations

import time
from contextlib import closing
from dataclasses import dataclass

from assent._client.backend.advice import explain_fault
from assent._client.backend.sync_progress import SyncProgress
from assent.events import Progress
from chain.source import ChainFault, Tip
from cluster.errors import ChainError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backends import connect_backends
from cluster.process.settings.config import Config

__all__ = ["BackendReport", "check_backend", "check_new_backend"]


@dataclass(frozen=True, slots=True)
class BackendReport:
    """The result of a successful backend test. `rate` is the fee rate of recent blocks, in sat/vB."""

    where: str
    tip: Tip
    rate: float
    warnings: tuple[str, ...]
    elapsed_s: float


def check_backend(progress: Progress, datadir: DataDir, config: Config) -> BackendReport:
    """Connect to the backend of `config` and sync its headers. Raise ChainError if that fails."""
    started, reporter = time.monotonic(), SyncProgress(progress)
    try:
        with closing(
            connect_backends(datadir.headers_file, config.network, config.chain, config.socks, reporter)
        ) as source:
            tip, rate, where, warnings = source.follow(), source.rate(), source.where, source.warnings()
    except ChainFault as fault:
        raise ChainError(explain_fault(datadir, config, fault), code="backend-unreachable") from None
    return BackendReport(where, tip, rate, tuple(warnings), time.monotonic() - started)


def check_new_backend(progress: Progress, datadir: DataDir, config: Config) -> BackendReport | None:
    """Test the chain backend and proxy given in `config`, before they are saved in config.yaml.

    Return the test's result, or None if there was no backend to test. That happens when `config` names no
    backend on a signing node or on regtest, because neither has a default backend.
    """
    report = None
    if config.chain or (config.role != "node" and config.network != "regtest"):
        try:
            report = check_backend(progress, datadir, config)
        except ChainError as error:
            raise ChainError(f"{error}; config.yaml was not changed", code=error.code) from None
    return report
