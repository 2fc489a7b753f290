"""Fill in a built-in policy with the user's network and addresses."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import ClassVar

from assent.events import Event, Level, Progress
from cluster.features.pairing.protocol.set_ups import SET_UPS, with_rescue
from policy.profile.wording import shown

__all__ = ["NoSuchList", "fill_in"]

_SPENDING = frozenset(name for pair in SET_UPS.values() for name in pair)
"""The policies of the ready set-ups, which name their rescue address in `rescue` and not in a list."""


class NoSuchList(Event, frozen=True):
    """Addresses were given for a payee list that the built-in policy does not have."""

    level: ClassVar[Level] = Level.WARNING
    policy: str
    list_name: str

    def describe(self) -> str:
        """Return a warning that the addresses for the missing payee list are left out."""
        return f"{self.policy} has no list {shown(self.list_name, 40)}, so its addresses are left out"


def fill_in(
    name: str,
    template: str,
    network: str,
    *,
    friends: Sequence[str],
    rescue: str,
    other_lists: Mapping[str, Sequence[str]],
    progress: Progress,
) -> str:
    """Return `template`, the text of the built-in policy `name`, with the network and addresses filled in.

    The result is not validated.
    """
    text = re.sub(r"^network: \w+", f"network: {network}", template, count=1, flags=re.MULTILINE)
    if name in _SPENDING:
        text = with_rescue(text, rescue)
        lists = {"suppliers" if name == "company" else "friends": [*friends]}
    else:
        rescue_list = [rescue] if rescue else []
        lists = {"friends": [*(friends or rescue_list)], "rescue": rescue_list}
    for list_name, addresses in other_lists.items():
        lists.setdefault(list_name, []).extend(addresses)
    for list_name, addresses in lists.items():
        if addresses and not _list_pattern(list_name).search(text):
            progress(NoSuchList(name, list_name))
        text = _with_addresses(text, list_name, addresses)
    return text


def _with_addresses(text: str, list_name: str, addresses: Sequence[str]) -> str:
    """Replace the entries of a payee list, unless the list is absent or `addresses` is empty."""
    items = "".join(f"    - {address}\n" for address in addresses)
    return _list_pattern(list_name).sub(lambda match: match[1] + items, text, count=1) if items else text


def _list_pattern(name: str) -> re.Pattern[str]:
    return re.compile(rf"^(  {re.escape(name)}:.*\n)(?:    - .*\n)+", re.MULTILINE)
