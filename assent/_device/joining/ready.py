"""The ready profiles that come with the program."""

from __future__ import annotations

from collections.abc import Mapping

from assent.cli.shipped import shipped
from cluster.joining.planning import SET_UPS

__all__ = ["ready_profiles"]


def ready_profiles() -> Mapping[str, str]:
    """Their texts, by name: all that a set-up can give a device."""
    names = {name for pair in SET_UPS.values() for name in pair}
    return {name: (shipped("configs") / f"{name}.yaml").read_text(encoding="utf-8") for name in sorted(names)}
