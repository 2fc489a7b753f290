"""`make vectors` fetches the official test vectors into build/vectors/official (tests/INPUTS.md)."""

from __future__ import annotations

import argparse
import hashlib
import os
import subprocess
import sys
import tomllib
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

ROOT = Path(__file__).resolve().parents[1]
UPSTREAM = "https://github.com"


class FetchError(Exception):
    """A file cannot be fetched, or is not the listed one."""


@dataclass(frozen=True, slots=True)
class Source:
    """The vectors that `folder` gets from `path` in one commit of a repository, with their SHA-256 by name."""

    folder: str
    repository: str
    commit: str
    path: str
    files: dict[str, str]


def listed_sources() -> list[Source]:
    listing = tomllib.loads((ROOT / "tools" / "vectors.toml").read_text(encoding="utf-8"))
    return [Source(**source) for source in listing["source"]]


def fetch(sources: list[Source], server: str, into: Path) -> list[str]:
    """Fetch each file that is missing or altered, and write those that have their hashes. Return the failures."""
    failures: list[str] = []
    fetched_commits: set[str] = set()
    with TemporaryDirectory() as store:
        _git(store, "init", "--quiet", "--bare")
        for source in sources:
            url = f"{server}/{source.repository}"
            names = [name for name in source.files if not _is_stored(source, name, into)]
            if names and source.commit not in fetched_commits:
                print(f"fetching {url} at {source.commit}", flush=True)
                try:
                    _git(store, "fetch", "--quiet", "--depth=1", "--", url, source.commit)
                except FetchError as error:
                    failures.append(f"{error} (for {source.folder}, from {url} at {source.commit})")
                    continue
                fetched_commits.add(source.commit)
            for name in names:
                try:
                    _write(source, name, store, url, into)
                except FetchError as error:
                    failures.append(str(error))
    return failures


def _is_stored(source: Source, name: str, into: Path) -> bool:
    file = into / source.folder / name
    return file.is_file() and _sha256(file.read_bytes()) == source.files[name]


def _write(source: Source, name: str, store: str, url: str, into: Path) -> None:
    content = _git(store, "cat-file", "blob", f"{source.commit}:{source.path}/{name}")
    checked = _as_listed(content, source.files[name], f"{source.path}/{name} of {url}")
    (into / source.folder).mkdir(parents=True, exist_ok=True)
    (into / source.folder / name).write_bytes(checked)


def _as_listed(content: bytes, sha256: str, origin: str) -> bytes:
    # BIP 445's files are listed with a final newline, which its repository leaves out.
    for candidate in (content, content + b"\n"):
        if _sha256(candidate) == sha256:
            return candidate
    raise FetchError(f"{origin} has the SHA-256 {_sha256(content)}, but tools/vectors.toml lists {sha256}")


def _sha256(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def _git(store: str, *arguments: str) -> bytes:
    # For a repository that has gone, git would ask for a password.
    environment = os.environ | {"GIT_TERMINAL_PROMPT": "0"}
    command = ["git", "--git-dir", store, *arguments]
    done = subprocess.run(command, env=environment, capture_output=True, check=False)
    if done.returncode:
        raise FetchError(f"git {arguments[0]} failed: {done.stderr.decode(errors='replace').strip()}")
    return done.stdout


def main() -> None:
    parser = argparse.ArgumentParser(prog="make vectors")
    parser.add_argument("--server", default=UPSTREAM)
    into = ROOT / "build" / "vectors" / "official"
    try:
        failures = fetch(listed_sources(), parser.parse_args().server, into)
    except (FetchError, OSError) as error:
        sys.exit(f"make vectors: {error}")
    if failures:
        lines = [*failures, f"only the files that match their hashes were written to {into}"]
        sys.exit("\n".join(f"make vectors: {line}" for line in lines))
    print(f"the official vectors are in {into}, and their hashes match")


if __name__ == "__main__":
    main()
