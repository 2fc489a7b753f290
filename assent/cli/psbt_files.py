"""PSBTs in files: read in every form in which people and other programs save one, and written in the same."""

from __future__ import annotations

import base64
import json
from dataclasses import dataclass
from pathlib import Path

from cluster.errors import StateError, UsageError
from cluster.settings.brought import STANDARD_INPUT, read_brought
from cluster.storage.files import write_public
from taproot import MAX_WITH_PREVIOUS_BYTES, PsbtRefused, without_previous

__all__ = ["PsbtFile", "need_free"]

_MAGIC = b"psbt\xff"


@dataclass(frozen=True, slots=True)
class PsbtFile:
    """A PSBT that a person brought, without previous transactions; its form is `binary`, `base64` or `hex`."""

    path: Path
    psbt: bytes
    form: str

    @classmethod
    def read(cls, path: Path) -> PsbtFile:
        """Binary, base64, hex, or the JSON in which Bitcoin Core prints one; UsageError for any other file."""
        try:
            data = read_brought(path, max_bytes=3 * MAX_WITH_PREVIOUS_BYTES)
            psbt, form = _decoded(data)
            return cls(path, without_previous(psbt), form)
        except StateError as error:
            raise UsageError(str(error)) from None
        except (ValueError, PsbtRefused) as wrong:
            raise UsageError(f"{path}: {wrong}") from None

    def beside(self, what: str) -> Path:
        """Where a PSBT that comes of this one goes, unless somebody says another place."""
        if self.path == STANDARD_INPUT:
            return Path(f"{what}.psbt")
        suffix = ".psbt" if self.path.suffix in {"", ".json"} else self.path.suffix
        return self.path.with_name(f"{self.path.stem}.{what}{suffix}")

    def formed(self, psbt: bytes) -> bytes:
        """Another PSBT in the form in which this one came."""
        match self.form:
            case "base64":
                return base64.b64encode(psbt) + b"\n"
            case "hex":
                return psbt.hex().encode() + b"\n"
            case _:
                return psbt

    def write(self, target: Path, psbt: bytes) -> None:
        """Write another PSBT in the same form; where it stands already, the same command was given again."""
        data = self.formed(psbt)
        if not _holds(target, data):
            write_public(target, data, replace=False)


def need_free(target: Path | None, data: bytes | None = None) -> None:
    """UsageError when something else than `data` is at the place where a file is to go."""
    if target is not None and target.exists() and not (data is not None and _holds(target, data)):
        raise UsageError(f"{target}: this exists already, and is not overwritten; name another with --out")


def _holds(target: Path, data: bytes) -> bool:
    return target.is_file() and target.stat().st_size == len(data) and target.read_bytes() == data


def _decoded(data: bytes) -> tuple[bytes, str]:
    """The bytes of a PSBT and its form; ValueError when it is none."""
    if data.startswith(_MAGIC):
        return data, "binary"
    text = b"".join((_in_json(data) if data.lstrip().startswith(b"{") else data).split())
    try:
        if text[:10].lower() == _MAGIC.hex().encode():
            return bytes.fromhex(text.decode("ascii")), "hex"
        psbt = base64.b64decode(text + b"=" * (-len(text) % 4), validate=True)
    except ValueError:
        psbt = b""
    if not psbt.startswith(_MAGIC):
        raise ValueError("this is not a PSBT (binary, base64 or hex)")
    return psbt, "base64"


def _in_json(data: bytes) -> bytes:
    """The PSBT in what Bitcoin Core prints (`walletcreatefundedpsbt`, `walletprocesspsbt`); ValueError without one."""
    try:
        return str(json.loads(data)["psbt"]).encode("ascii")
    except (ValueError, KeyError, RecursionError):
        raise ValueError("this is JSON without a PSBT in it (`psbt`)") from None
