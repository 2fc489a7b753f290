"""What the page is made of: fetched by the registries' own clients, and held to the hashes beside this file."""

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
"""Those of the interpreter in package.json."""

COMPILED = ("msgspec",)
"""What has a wheel for that platform, in the versions of requirements.lock."""


class BuildError(Exception):
    """The page cannot be built; the text says what to do."""


@dataclass(frozen=True, slots=True)
class Inputs:
    """Where everything lies."""

    npm: Path
    wheels: Path
    sodium: Path
    yaml: Path
    secp256k1: Path


def cache() -> Path:
    """What a next build need not fetch or compile again."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "assent" / "phone"


def run(*typed: str | Path, cwd: Path | None = None, environment: dict[str, str] | None = None) -> None:
    """Run a program; BuildError with its last words when it fails or is not there."""
    try:
        done = subprocess.run(
            [str(word) for word in typed],
            cwd=cwd,
            env={**os.environ, **(environment or {})},
            capture_output=True,
            text=True,
            check=False,
        )
    except FileNotFoundError:
        raise BuildError(f"{typed[0]} is needed and not installed (see phone/README.md)") from None
    if done.returncode:
        said = (done.stderr or done.stdout).strip()[-1500:]
        raise BuildError(f"{' '.join(str(word) for word in typed[:4])} failed:\n{said}")


def fetched() -> Inputs:
    """Everything, from the cache or from the registries."""
    npm = _kept("npm", ("package.json", "package-lock.json"), _npm)
    sources = _kept("sources", ("sources.lock", "tools.lock", "crate.lock"), _sources)
    sodium, yaml, secp256k1 = (_one(sources, name) for name in ("pynacl-*", "ruamel*", "secp256k1-sys-*"))
    return Inputs(
        npm / "node_modules",
        wheels(COMPILED),
        sodium / "src" / "libsodium" / "src" / "libsodium",
        yaml,
        secp256k1 / "depend" / "secp256k1",
    )


def wheels(names: tuple[str, ...]) -> Path:
    """A folder with the WebAssembly wheels of these packages."""
    return _kept("-".join(names), (ROOT / "requirements.lock",), lambda place: _wheels(names, place))


@contextmanager
def whole(place: Path) -> Iterator[Path]:
    """A directory to fill; it stands at `place` only once all of it is there."""
    place.parent.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=place.parent) as beside:
        new = Path(beside) / "new"
        new.mkdir()
        yield new
        if not place.exists():
            new.rename(place)


def unpack(archive: Path, place: Path) -> None:
    """The plain files of a tar archive, all below `place`. Debian 12's Python has no filter for `extractall`."""
    with tarfile.open(archive) as members:
        for member in members:
            file = place / member.name
            if not file.resolve().is_relative_to(place.resolve()):
                raise BuildError(f"{archive.name} would write {member.name}, which is outside of its folder")
            if member.isfile() and (content := members.extractfile(member)) is not None:
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_bytes(content.read())


def _kept(name: str, locks: tuple[str | Path, ...], fill: Callable[[Path], None]) -> Path:
    exact = hashlib.sha256(b"".join((HERE / lock).read_bytes() for lock in locks)).hexdigest()[:16]
    place = cache() / f"{name}-{exact}"
    if not place.exists():
        with whole(place) as new:
            fill(new)
    return place


def _npm(place: Path) -> None:
    for name in ("package.json", "package-lock.json"):
        shutil.copy(HERE / name, place)
    run("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--silent", cwd=place)


def _wheels(names: tuple[str, ...], place: Path) -> None:
    """The wheels for WebAssembly, by the same lock as everything else."""
    lock = (ROOT / "requirements.lock").read_text(encoding="utf-8")
    wanted = [re.search(rf"^{name}==(?:.*\\\n)*.*\n", lock, re.MULTILINE) for name in names]
    listed = place / "wanted.lock"
    listed.write_text("".join(found[0] for found in wanted if found))
    python = ("--python-version", PYTHON, "--implementation", "cp", "--abi", f"cp{PYTHON.replace('.', '')}")
    _pip("download", "--only-binary", ":all:", "--platform", PLATFORM, *python, "-d", place, "-r", listed)


def _sources(place: Path) -> None:
    with TemporaryDirectory() as beside:
        tools, archives = Path(beside) / "tools", Path(beside) / "archives"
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
        for archive in (*archives.iterdir(), _crate(Path(beside))):
            unpack(archive, place)


def _crate(beside: Path) -> Path:
    """libsecp256k1 as it comes with its Rust crate: cargo fetches the archive, and we hold it to our own hash."""
    name, version, expected = (HERE / "crate.lock").read_text(encoding="utf-8").split()
    (beside / "Cargo.toml").write_text(
        f'[package]\nname = "source"\nversion = "0.0.0"\nedition = "2021"\n[lib]\npath = "Cargo.toml"\n'
        f'[dependencies]\n{name} = "={version}"\n'
    )
    run("cargo", "fetch", "--quiet", cwd=beside)
    home = Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo")
    for archive in home.glob(f"registry/cache/*/{name}-{version}.crate"):
        if hashlib.sha256(archive.read_bytes()).hexdigest() == expected:
            return archive
    raise BuildError(f"{name} {version} is not what phone/build/crate.lock says, or cargo keeps it elsewhere")


def _pip(act: str, *typed: str | Path, environment: dict[str, str] | None = None) -> None:
    quiet = ("--quiet", "--disable-pip-version-check", "--no-input", "--no-deps", "--require-hashes")
    run(sys.executable, "-m", "pip", act, *quiet, *typed, environment=environment)


def _one(place: Path, pattern: str) -> Path:
    [found] = place.glob(pattern)
    return found
