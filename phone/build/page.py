"""Assembles the phone's page: Pyodide, the Python code, the user interface, and a manifest of file hashes."""

from __future__ import annotations

import gzip
import hashlib
import json
import os
import shutil
import zipfile
from importlib.metadata import distribution
from pathlib import Path
from tempfile import TemporaryDirectory

from assent._client.backups.leaving_files import script_sha256
from cluster.features.pairing.protocol.set_ups import READY_NAMES
from phone.build.inputs import HERE, ROOT, BuildError, Inputs, cache, run, whole
from phone.build.wally import without_tables

OURS = ("cluster", "curve", "frost", "musig2", "taproot", "policy", "assent_migrations")
QUORUM_RULE = ("__init__.py", "group.py", "values.py")
"""All that a phone has of `lightning`. It holds no channel, but checks the charter of a channel wallet."""

PURE = (
    "bip39-slip39",
    "btclib",
    "btclib-secp256k1",
    "btclib-wallet",
    "ecc",
    "mnemonic",
    "pyyaml",
    "segno",
    "typing-extensions",
    "tzdata",
)
"""The pure Python dependencies, copied from the environment that requirements-dev.lock installed."""

PYODIDE = ("pyodide.mjs", "pyodide.asm.mjs", "pyodide.asm.wasm")
QR = ("index.js", "decode.js")
PACKERS = ("pack.py", "unpack.py", "pack.mjs", "interpreter.mjs")
SERVICE_WORKER = "sw.js"
LIST = "files.json"

ZIP_DATE = (1980, 1, 1, 0, 0, 0)
PACKED_FROM = 4096
"""Files of this size or more also get a gzipped copy, since not every web host compresses."""


def build(inputs: Inputs, library: Path, page: Path) -> str:
    """Build the page in directory `page`, replacing its contents, and return the release hash."""
    packed = _packed(inputs, library)
    with TemporaryDirectory() as folder:
        staging = Path(folder) / "page"
        shutil.copytree(HERE.parent / "page", staging, ignore=shutil.ignore_patterns("*.md", "desk"))
        (staging / "pyodide").mkdir()
        (staging / "wally").mkdir()
        for file in PYODIDE:
            shutil.copyfile(inputs.npm / "pyodide" / file, staging / "pyodide" / file)
        wally = inputs.npm / "wallycore" / "libwally_wasm"
        shutil.copyfile(wally / "wallycore.js", staging / "wally" / "wallycore.js")
        (staging / "wally" / "wallycore.wasm").write_bytes(
            without_tables((wally / "wallycore.wasm").read_bytes())
        )
        (staging / "qr").mkdir()
        for file in QR:
            shutil.copyfile(inputs.npm / "qr" / file, staging / "qr" / file)
        lock = json.loads((inputs.npm / "pyodide" / "pyodide-lock.json").read_text(encoding="utf-8"))
        (staging / "pyodide" / "pyodide-lock.json").write_text(
            json.dumps({**lock, "packages": {}}), encoding="utf-8"
        )
        shutil.copyfile(library, staging / "libassent.wasm")
        _zip(packed / "stdlib", staging / "pyodide" / "python_stdlib.zip")
        _zip(packed / "archive", staging / "assent.zip")
        release = _write_manifest(staging)
        shutil.rmtree(page, ignore_errors=True)
        page.parent.mkdir(parents=True, exist_ok=True)
        shutil.move(staging, page)
    return release


def _packed(inputs: Inputs, library: Path) -> Path:
    """Return a directory with the Python code as bytecode. Cached, so that a UI-only change builds in seconds."""
    with TemporaryDirectory() as folder:
        tree = Path(folder) / "tree"
        tree.mkdir()
        lay_out(inputs, tree)
        digest = hashlib.sha256(library.name.encode() + inputs.npm.parent.name.encode())
        for file in sorted((*tree.rglob("*"), *(HERE / name for name in PACKERS))):
            if file.is_file():
                digest.update(str(file.relative_to(tree if tree in file.parents else HERE)).encode())
                digest.update(hashlib.sha256(file.read_bytes()).digest())
        cached = cache() / f"packed-{digest.hexdigest()[:16]}"
        if not cached.exists():
            # The newest stay, since another checkout may be building from one.
            for older in sorted(cache().glob("packed-*"), key=os.path.getmtime)[:-8]:
                shutil.rmtree(older, ignore_errors=True)
            with whole(cached) as new:
                run("node", HERE / "pack.mjs", inputs.npm, library, tree, new)
    return cached


def lay_out(inputs: Inputs, tree: Path) -> None:
    """Copy everything that Python might import into `tree`: our packages, the dependencies and the stand-ins."""
    for name in OURS:
        shutil.copytree(ROOT / name, tree / name, ignore=shutil.ignore_patterns("__pycache__", "shipped"))
    (tree / "lightning").mkdir()
    for name in QUORUM_RULE:
        shutil.copy(ROOT / "lightning" / name, tree / "lightning")
    install(PURE, inputs.wheels, tree)
    shutil.copytree(
        HERE.parent / "standins", tree, ignore=shutil.ignore_patterns("__pycache__"), dirs_exist_ok=True
    )
    ready = tree / "cluster" / "features" / "phone" / "device" / "ready"
    ready.mkdir()
    for name in READY_NAMES:
        shutil.copyfile(ROOT / "configs" / f"{name}.yaml", ready / f"{name}.yaml")
    (ready.parent / "leave.sha256").write_text(script_sha256(), encoding="ascii")


def install(pure: tuple[str, ...], wheels: Path, tree: Path) -> None:
    """Copy the installed packages named in `pure` into `tree`, and extract every wheel in `wheels` there."""
    for name in pure:
        _copy_installed(name, tree)
    for wheel in wheels.glob("*.whl"):
        with zipfile.ZipFile(wheel) as archive:
            archive.extractall(tree)


def _copy_installed(name: str, tree: Path) -> None:
    installed = distribution(name)
    for file in installed.files or ():
        if ".." in file.parts or file.suffix in {".so", ".pyc"}:
            continue
        to = tree / file
        to.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(str(installed.locate_file(file)), to)


def _zip(folder: Path, to: Path) -> None:
    """Zip `folder` reproducibly and uncompressed, since it compresses better as a whole and Python starts sooner."""
    with zipfile.ZipFile(to, "w") as archive:
        for file in sorted(folder.rglob("*")):
            if file.is_file():
                archive.writestr(
                    zipfile.ZipInfo(file.relative_to(folder).as_posix(), ZIP_DATE), file.read_bytes()
                )


def write_list(page: Path, *, compress: bool) -> str:
    """Write the manifest of files and their hashes. Return the manifest's own hash, which identifies the release."""
    files = [file for file in sorted(page.rglob("*")) if file.is_file() and file.name != SERVICE_WORKER]
    listed = {}
    for file in files:
        data = file.read_bytes()
        name = file.relative_to(page).as_posix()
        listed[name] = {"sha256": hashlib.sha256(data).hexdigest(), "size": len(data)}
        if compress and len(data) >= PACKED_FROM:
            file.with_name(f"{file.name}.gz").write_bytes(gzip.compress(data, 9, mtime=0))
            listed[name]["packed"] = True
    text = json.dumps(listed, indent=1, sort_keys=True).encode()
    (page / LIST).write_bytes(text)
    return hashlib.sha256(text).hexdigest()


def _write_manifest(page: Path) -> str:
    """Write the manifest, embed its hash in the service worker (which verifies every file), and return the hash."""
    release = write_list(page, compress=True)
    worker = page / SERVICE_WORKER
    source = worker.read_text(encoding="utf-8")
    if source.count('"RELEASE"') != 1:
        raise BuildError(f'phone/page/{SERVICE_WORKER} must contain the placeholder "RELEASE" exactly once')
    worker.write_text(source.replace('"RELEASE"', f'"{release}"'), encoding="utf-8")
    return release
