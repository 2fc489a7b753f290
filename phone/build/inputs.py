"""Fetches the page's dependencies with pip, npm and cargo, and verifies them against the lock files."""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

HERE = Path(__file__).parent
ROOT = HERE.parents[1]

PYTHON = "3.14"
PLATFORM = "pyemscripten_2026_0_wasm32"
"""The Python version and platform tag of the Pyodide release in package.json."""

COMPILED = ("msgspec",)
"""The packages that need a WebAssembly wheel. Their versions come from requirements-dev.lock."""


class BuildError(Exception):
    """The page cannot be built. The message says what to do."""


@dataclass(frozen=True, slots=True)
class Inputs:
    """The directories of the fetched dependencies."""

    npm: Path
    wheels: Path
    sodium: Path
    yaml: Path
    secp256k1: Path


def cache() -> Path:
    """Return the directory that caches downloads and compiled output between builds."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "assent" / "phone"


def run(*typed: str | Path, cwd: Path | None = None, environment: dict[str, str] | None = None) -> None:
    """Run a program. Raise BuildError, with the end of its output, if it is missing or fails."""
    try:
        done = subprocess.run(
            [str(argument) for argument in typed],
            cwd=cwd,
            env={**os.environ, **(environment or {})},
            capture_output=True,
            text=True,
            check=False,
        )
    except FileNotFoundError:
        raise BuildError(f"{typed[0]} is needed and not installed (see phone/README.md)") from None
    if done.returncode:
        output = (done.stderr or done.stdout).strip()[-1500:]
        raise BuildError(f"{' '.join(str(argument) for argument in typed[:4])} failed:\n{output}")


def fetched() -> Inputs:
    """Return the page's dependencies, downloading any that are not cached."""
    npm = _cached_directory("npm", ("package.json", "package-lock.json"), _npm)
    sources = _cached_directory("sources", ("sources.lock", "tools.lock", "crate.lock"), _sources)
    sodium, yaml, secp256k1 = (
        _only_match(sources, name) for name in ("pynacl-*", "ruamel*", "secp256k1-sys-*")
    )
    return Inputs(
        npm / "node_modules",
        wheels(COMPILED),
        sodium / "src" / "libsodium" / "src" / "libsodium",
        yaml,
        secp256k1 / "depend" / "secp256k1",
    )


def wheels(names: tuple[str, ...]) -> Path:
    """Return a directory with the WebAssembly wheels of the named packages."""
    return _cached_directory(
        "-".join(names), (ROOT / "requirements-dev.lock",), lambda place: _wheels(names, place)
    )


@contextmanager
def whole(place: Path) -> Iterator[Path]:
    """Yield a temporary directory to fill, and rename it to `place` only if the `with` block succeeds."""
    place.parent.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=place.parent) as staging:
        new = Path(staging) / "new"
        new.mkdir()
        yield new
        if not place.exists():
            new.rename(place)


def _cached_directory(name: str, locks: tuple[str | Path, ...], fill: Callable[[Path], None]) -> Path:
    digest = hashlib.sha256(b"".join((HERE / lock).read_bytes() for lock in locks)).hexdigest()[:16]
    directory = cache() / f"{name}-{digest}"
    if not directory.exists():
        with whole(directory) as new:
            fill(new)
    return directory


def _npm(directory: Path) -> None:
    for name in ("package.json", "package-lock.json"):
        shutil.copy(HERE / name, directory)
    run("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--silent", cwd=directory)


def _wheels(names: tuple[str, ...], directory: Path) -> None:
    """Download the WebAssembly wheels at the versions and hashes in requirements-dev.lock."""
    lock = (ROOT / "requirements-dev.lock").read_text(encoding="utf-8")
    wanted = [re.search(rf"^{name}==(?:.*\\\n)*.*\n", lock, re.MULTILINE) for name in names]
    listed = directory / "wanted.lock"
    listed.write_text("".join(match[0] for match in wanted if match))
    python = ("--python-version", PYTHON, "--implementation", "cp", "--abi", f"cp{PYTHON.replace('.', '')}")
    _pip("download", "--only-binary", ":all:", "--platform", PLATFORM, *python, "-d", directory, "-r", listed)


def _sources(directory: Path) -> None:
    with TemporaryDirectory() as work:
        tools, archives = Path(work) / "tools", Path(work) / "archives"
        _pip("install", "--only-binary", ":all:", "--target", tools, "-r", HERE / "tools.lock")
        listed = ("-d", archives, "-r", HERE / "sources.lock")
        _pip(
            "download",
            "--no-binary",
            ":all:",
            "--no-build-isolation",
            *listed,
            environment={"PYTHONPATH": str(tools)},
        )
        for archive in (*archives.iterdir(), _crate(Path(work))):
            with tarfile.open(archive) as members:
                members.extractall(directory, filter="data")


def _crate(work: Path) -> Path:
    """Fetch the Rust crate that bundles libsecp256k1's source, and return its archive after checking its hash."""
    name, version, expected = (HERE / "crate.lock").read_text(encoding="utf-8").split()
    (work / "Cargo.toml").write_text(
        f'[package]\nname = "source"\nversion = "0.0.0"\nedition = "2021"\n[lib]\npath = "Cargo.toml"\n'
        f'[dependencies]\n{name} = "={version}"\n'
    )
    run("cargo", "fetch", "--quiet", cwd=work)
    home = Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo")
    for archive in home.glob(f"registry/cache/*/{name}-{version}.crate"):
        if hashlib.sha256(archive.read_bytes()).hexdigest() == expected:
            return archive
    raise BuildError(
        f"{name} {version} is not in cargo's cache, or does not match the hash in phone/build/crate.lock"
    )


def _pip(subcommand: str, *arguments: str | Path, environment: dict[str, str] | None = None) -> None:
    quiet = ("--quiet", "--disable-pip-version-check", "--no-input", "--no-deps", "--require-hashes")
    run(sys.executable, "-m", "pip", subcommand, *quiet, *arguments, environment=environment)


def _only_match(directory: Path, pattern: str) -> Path:
    [path] = directory.glob(pattern)
    return path
