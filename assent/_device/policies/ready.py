"""The built-in policies that pairing assigns to devices."""

from __future__ import annotations

from collections.abc import Mapping

from assent._device.shipped import shipped
from cluster.features.pairing.protocol.set_ups import READY_NAMES

__all__ = ["built_in_policy_texts"]


def built_in_policy_texts() -> Mapping[str, str]:
    """Return the text of each built-in policy that a set-up can assign, by name."""
    return {name: (shipped("configs") / f"{name}.yaml").read_text(encoding="utf-8") for name in READY_NAMES}
