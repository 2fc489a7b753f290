"""Wipes the pools of nonces that air-gapped signers stored until release 15."""

from __future__ import annotations

from pathlib import Path


def wipe_pools(directory: Path) -> None:
    """Delete the sealed seeds of a signer's pools. A restored copy is deleted in turn, and nothing reads one."""
    for file in directory.glob("pool-*.sealed"):
        file.unlink()
