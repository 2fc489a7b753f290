"""The built-in policies that pairing assigns to devices."""

from __future__ import annotations

from collections.abc import Mapping

from assent._device.shipped import shipped
from cluster.joining.planning import SET_UPS

__all__ = ["built_in_policy_texts"]


def built_in_policy_texts() -> Mapping[str, str]:
    """Return the text of each built-in policy that a set-up can assign, by name."""
    names = {name for pair in SET_UPS.values() for name in pair}
    return {name: (shipped("configs") / f"{name}.yaml").read_text(encoding="utf-8") for name in sorted(names)}
