"""Read a PSBT file in any common encoding, and write results in the same encoding."""

from __future__ import annotations

import base64
from dataclasses import dataclass
from pathlib import Path

from assent._client.psbt.text import decode_psbt
from cluster.errors import StateError, UsageError
from cluster.io.presence import exists, is_file
from cluster.io.settings.user_files import STANDARD_INPUT, read_user_file
from cluster.io.storage.files import write_public
from taproot import MAX_WITH_PREVIOUS_BYTES, PsbtRefused, without_previous

__all__ = ["PsbtFile", "need_free"]


@dataclass(frozen=True, slots=True)
class PsbtFile:
    """A PSBT together with the path and encoding of the file that it was read from.

    `form` is `binary`, `base64` or `hex`. The inputs' full previous transactions are stripped from `psbt`.
    """

    path: Path
    psbt: bytes
    form: str

    @classmethod
    def read(cls, path: Path) -> PsbtFile:
        """Read a PSBT as binary, base64, hex or Bitcoin Core's JSON output. Raise UsageError for any other file."""
        try:
            data = read_user_file(path, max_bytes=3 * MAX_WITH_PREVIOUS_BYTES)
            psbt, form = decode_psbt(data)
            return cls(path, without_previous(psbt), form)
        except StateError as error:
            raise UsageError(str(error), code=error.code) from None
        except (ValueError, PsbtRefused) as error:
            raise UsageError(f"{path}: {error}", code="invalid-psbt") from None

    def beside(self, label: str) -> Path:
        """Return an output path next to this file, with `label` in its name: `pay.psbt` becomes `pay.signed.psbt`."""
        if self.path == STANDARD_INPUT:
            return Path(f"{label}.psbt")
        suffix = ".psbt" if self.path.suffix in {"", ".json"} else self.path.suffix
        return self.path.with_name(f"{self.path.stem}.{label}{suffix}")

    def formed(self, psbt: bytes) -> bytes:
        """Encode `psbt` in this file's encoding."""
        match self.form:
            case "base64":
                return base64.b64encode(psbt) + b"\n"
            case "hex":
                return psbt.hex().encode() + b"\n"
            case _:
                return psbt

    def write(self, target: Path, psbt: bytes) -> None:
        """Write `psbt` to `target` in this file's encoding. Do nothing if an earlier run wrote the same content."""
        data = self.formed(psbt)
        if not _has_content(target, data):
            write_public(target, data, replace=False)


def need_free(target: Path | None, data: bytes | None = None) -> None:
    """Raise UsageError if `target` exists, unless it contains exactly `data`."""
    if target is not None and exists(target) and not (data is not None and _has_content(target, data)):
        raise UsageError(f"{target} already exists; choose another file with --out", code="file-exists")


def _has_content(target: Path, data: bytes) -> bool:
    return is_file(target) and target.stat().st_size == len(data) and target.read_bytes() == data
