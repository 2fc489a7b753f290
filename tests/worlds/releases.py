"""The installed earlier releases, and a cluster whose machines run one of them until they are upgraded."""

import os
import subprocess
from dataclasses import dataclass, field
from functools import partial

import pytest
from e2e.warm import Warm
from worlds.channel_cluster import AnchoredCluster

PROGRAMS = {number: os.environ.get(f"ASSENT_RELEASE_{number}", "") for number in (13, 14)}


def needs_release(number):
    reason = f"runs with ASSENT_RELEASE_{number}=PATH, the `assent` of release 0.{number}"
    return pytest.mark.skipif(not PROGRAMS[number], reason=reason)


def release(number):
    """Return a test parameter that is skipped unless the release is installed."""
    return pytest.param(number, marks=needs_release(number))


@dataclass
class MixedCluster(AnchoredCluster):
    """Every party runs the release `first` until it is in `upgraded`, where None means this release."""

    first: int = 0
    upgraded: dict[str, int | None] = field(default_factory=dict)

    def program(self, name):
        number = self.upgraded.get(name, self.first)
        return super().program(name) if number is None else [PROGRAMS[number]]

    def upgrade(self, *names, to=None):
        """Stop all these machines that run, replace their programs, and start them again."""
        running = [name for name in names if name in self.running]
        self.stop(*running)
        self.upgraded |= dict.fromkeys(names, to)
        self.start(*running)


def any_popen(command, **streams):
    """Start an earlier release as usual, and this one warm."""
    return (subprocess.Popen if command[0] in PROGRAMS.values() else Warm)(command, **streams)


def mixed(first):
    """Return the class of a cluster that starts with this release, as the `kind` for `channel_cluster`."""
    return partial(MixedCluster, first=first, popen=any_popen)
