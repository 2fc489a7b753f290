"""The rescue address that `assent start` writes into every node's policy."""

from __future__ import annotations

from pathlib import Path

from cluster.errors import UsageError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from taproot import Network
from taproot.scripts import address_to_script, script_to_address, script_type

__all__ = ["NO_RESCUE", "delete_rescue", "load_rescue", "parse_rescue", "store_rescue"]

NO_RESCUE = "none"
"""What the user types to go without a rescue address."""

_SPENDABLE = frozenset({"p2pkh", "p2sh", "p2wpkh", "p2wsh", "p2tr"})


def parse_rescue(text: str, network: str) -> str:
    """Return the address in `text` in its usual form, or "" for `NO_RESCUE`. Raise UsageError if it is unusable."""
    if text.strip().lower() == NO_RESCUE:
        return ""
    try:
        script = address_to_script(text.strip(), Network(network))
    except ValueError:
        script = b""
    address = script_to_address(script, Network(network)) if script_type(script) in _SPENDABLE else None
    if address is None:
        raise UsageError(
            f"the rescue address is not a valid address on {network}; copy it again, or give `{NO_RESCUE}`",
            code="invalid-rescue-address",
        )
    return address


def store_rescue(coordinator: DataDir, address: str) -> None:
    """Store the rescue address, or "" for none, for the pairing server and for a resumed command."""
    write_private(_file(coordinator), address.encode())


def load_rescue(coordinator: DataDir) -> str:
    """Return the stored rescue address, or "" if there is none."""
    text = read_private(_file(coordinator)).decode(errors="replace") if exists(_file(coordinator)) else ""
    return parse_rescue(text, coordinator.network) if text else ""


def delete_rescue(coordinator: DataDir) -> None:
    """Delete the stored address, once the policies hold it."""
    _file(coordinator).unlink(missing_ok=True)


def _file(coordinator: DataDir) -> Path:
    return coordinator.path / "rescue-to"
