"""Fetches jars with Maven, and verifies them against a lock file at every use."""

from __future__ import annotations

import hashlib
import secrets
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from phone.build.android.programs import output_of, require
from phone.build.inputs import BuildError, cache

LOCK = Path(__file__).with_name("jars.lock")


@dataclass(frozen=True, slots=True)
class Jar:
    """One line of a lock file."""

    sha256: str
    group: str
    artifact: str
    version: str

    @property
    def name(self) -> str:
        """The file name that Maven gives the jar."""
        return f"{self.artifact}-{self.version}.jar"


def jar_cache() -> Path:
    """Return the directory of the fetched jars."""
    return cache().with_name("android")


def fetched(lock: Path = LOCK) -> dict[str, Path]:
    """Return the jars of a lock file by `artifact-version`. Raise BuildError if one does not match its hash."""
    jars = _parse(lock)
    for jar in jars:
        if not (jar_cache() / jar.name).exists():
            _fetch(jar, lock)
        _verify(jar_cache() / jar.name, jar, lock, "delete it, and build again")
    return {jar.name.removesuffix(".jar"): jar_cache() / jar.name for jar in jars}


def sha256_of(file: Path) -> str:
    """Return a file's SHA-256 in hex."""
    with file.open("rb") as content:
        return hashlib.file_digest(content, "sha256").hexdigest()


def _parse(lock: Path) -> list[Jar]:
    lines = lock.read_text(encoding="utf-8").splitlines()
    rows = [line.split() for line in lines if line and not line.startswith("#")]
    return [Jar(sha256, *coordinates.split(":")) for sha256, coordinates in rows]


def _fetch(jar: Jar, lock: Path) -> None:
    """Put a jar into the cache, and run nothing that was downloaded.

    Maven's commands for fetching are plugins, which it would download and run unchecked, as the user who has the
    signing key. So Maven is asked for a goal of the jar itself, under a random name that no jar can offer.
    It downloads the jar, finds no such goal, and fails before it loads a class.
    """
    require("mvn")
    jar_cache().mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=jar_cache()) as work:
        goal = f"{jar.group}:{jar.artifact}:{jar.version}:{secrets.token_hex(16)}"
        done = output_of("mvn", "--quiet", "--batch-mode", f"-Dmaven.repo.local={work}", goal, cwd=Path(work))
        file = Path(work, *jar.group.split("."), jar.artifact, jar.version, jar.name)
        if not file.exists():
            reason = " ".join((done.stdout or done.stderr).strip().splitlines()[:2])
            raise BuildError(
                f"Maven could not fetch {jar.name}; check the connection, and build again: {reason}"
            )
        _verify(file, jar, lock, "its source was altered, so do not use it")
        file.replace(jar_cache() / jar.name)


def _verify(file: Path, jar: Jar, lock: Path, advice: str) -> None:
    if sha256_of(file) != jar.sha256:
        raise BuildError(f"{file} does not match its hash in {lock.name}; {advice}")
