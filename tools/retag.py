"""Retags the wheels of the two libraries whose newest wheel is for Python 3.13, so that later Pythons load them.

Neither depends on that version: coincurve compiles its extension for the stable ABI, and py-bitcoinkernel loads its
library with ctypes. No machine code is changed. Delete this module once both have wheels for `.python-version`.
"""

from __future__ import annotations

import csv
import hashlib
import io
import re
from base64 import urlsafe_b64encode
from pathlib import Path
from zipfile import ZipFile

PYTHON = (3, 13)
PINS = ("coincurve==21.0.0", "py-bitcoinkernel==0.1.0a5")
"""Another version may use more than the stable ABI: check it with abi3audit first."""

_OLD_TAG, _NEW_TAG = "cp313-cp313-", "cp313-abi3-"
_EXTENSION = re.compile(r"\.cpython-313-[\w-]+\.so$")
# coincurve carries a copy of cffi's backend, which does depend on the version. The locked cffi takes its place.
_BACKEND = "coincurve/_cffi_backend."
_BACKEND_STAND_IN = b"from _cffi_backend import _init_cffi_1_0_external_module\n"


def retag(wheel: Path) -> Path:
    """Write the retagged wheel beside `wheel`, and return it."""
    with ZipFile(wheel) as old:
        files = dict(_converted(name, old.read(name)) for name in old.namelist() if not name.endswith("/"))
    [record] = (name for name in files if name.endswith(".dist-info/RECORD"))
    del files[record]
    rows = io.StringIO()
    csv.writer(rows).writerows([*(_record_row(*file) for file in files.items()), (record, "", "")])
    target = wheel.with_name(wheel.name.replace(_OLD_TAG, _NEW_TAG))
    with ZipFile(target, "x") as new:
        for name, content in files.items():
            new.writestr(name, content)
        new.writestr(record, rows.getvalue())
    return target


def _converted(name: str, content: bytes) -> tuple[str, bytes]:
    if name.startswith(_BACKEND):
        return f"{_BACKEND}py", _BACKEND_STAND_IN
    if name.endswith(".dist-info/WHEEL"):
        return name, content.replace(_OLD_TAG.encode(), _NEW_TAG.encode())
    return _EXTENSION.sub(".abi3.so", name), content


def _record_row(name: str, content: bytes) -> tuple[str, str, int]:
    digest = urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
    return name, f"sha256={digest}", len(content)
