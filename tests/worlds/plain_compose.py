"""Runs the commands of a Compose file as plain processes on loopback, in place of a container engine.

A service's mounts become directories and files beside the Compose file, and its ports are replaced by free ones.
As a script, it answers the `build` and `run` calls of deploy/compose-setup.
"""

from __future__ import annotations

import json
import os
import re
import sys
from pathlib import Path

import yaml


class PlainCompose:
    def __init__(self, file: Path) -> None:
        self.folder, self.model = file.parent, yaml.safe_load(file.read_text())
        self.services = self.model["services"]

    @property
    def ports(self) -> dict[str, int]:
        """The free port for each port of the file. The test writes this file."""
        return json.loads((self.folder / "ports.json").read_text())

    def words(self, name: str, words: list[str]) -> list[str]:
        """Return a command line of the service `name` with this machine's paths and addresses."""
        service = self.services[name]
        places = {f"coordinator:{port}": f"127.0.0.1:{free}" for port, free in self.ports.items()}
        places |= {f"0.0.0.0:{port}": f"127.0.0.1:{free}" for port, free in self.ports.items()}
        for volume, target in (mount.split(":") for mount in service["volumes"]):
            (self.folder / volume).mkdir(mode=0o700, exist_ok=True)
            places[target] = str(self.folder / volume)
        for secret in service["secrets"]:
            file = self.model["secrets"][secret["source"]]["file"]
            places[f"/run/secrets/{secret['target']}"] = str(self.folder / file)
        pattern = "|".join(map(re.escape, places))
        return [re.sub(pattern, lambda match: places[match[0]], word) for word in words]

    def main_process(self, name: str) -> list[str]:
        service = self.services[name]
        return self.words(name, [w.replace("$$", "$") for w in (*service["entrypoint"], *service["command"])])

    def health_check(self, name: str) -> list[str]:
        kind, *words = self.services[name]["healthcheck"]["test"]
        assert kind == "CMD"
        return self.words(name, words)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["--file", _, "build"]:
            pass
        case ["--file", file, "run", "--rm", "--no-deps", "-T", "--entrypoint", program, name, *arguments]:
            os.execv(program, PlainCompose(Path(file)).words(name, [program, *arguments]))
        case unknown:
            sys.exit(f"plain_compose: cannot run {unknown}")
