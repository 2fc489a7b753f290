"""A cluster for channels whose machines run an installed older release until they are upgraded."""

import subprocess
from dataclasses import dataclass, field
from functools import partial

from e2e.warm import Warm
from worlds.channel_cluster import AnchoredCluster
from worlds.waiting import PATIENCE_S


@dataclass
class MixedCluster(AnchoredCluster):
    """Every party runs the program `older` until it is `upgraded`."""

    older: str = ""
    upgraded: set[str] = field(default_factory=set)

    def program(self, name):
        return super().program(name) if name in self.upgraded else [self.older]

    def upgrade(self, name):
        self.upgraded.add(name)
        if name in self.running:
            self.stop(name)
            self.start(name)

    def types(self, name, *words):
        return self.run(name, *words, passphrase=True, timeout_s=PATIENCE_S)


def mixed(older, clients=()):
    """Return the `kind` for `channel_cluster`. The further `clients` run this release from the start."""

    def popen(command, **streams):
        return (subprocess.Popen if command[0] == older else Warm)(command, **streams)

    return partial(MixedCluster, older=older, upgraded=set(clients), clients=clients, popen=popen)
