"""`assent policy new`: a ready profile for this network, with one's own addresses in it."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path

import click

from assent.cli.call import NETWORKS, Call, common
from assent.cli.shipped import shipped
from cluster.errors import UsageError
from cluster.settings.files import SettingsError, profile_of_text
from cluster.storage.files import write_private
from policy.profile.wording import shown

__all__ = ["policy_new"]

_BY_NUMBER = "{ask: {match: true}}"
_RESCUES = {
    "solo": _BY_NUMBER,
    "couple": _BY_NUMBER,
    "drawer": _BY_NUMBER,
    "company": "{ask: {owner: true, people: {treasurer: 2}, within: 24h}}",
}
"""The profiles of `assent start` know no other wallet. Their rescue asks no less than their largest payment."""


@click.command("new", short_help="Write a ready profile with your own addresses.")
@common
@click.argument("name")
@click.option("--friend", "friends", multiple=True, help="An address that it pays by itself (repeat it).")
@click.option("--rescue", default="", help="An address of another wallet of yours, for the day of a rescue.")
@click.option(
    "--list", "lists", multiple=True, metavar="NAME=ADDRESS", help="An address for another of its lists."
)
@click.option("--out", type=click.Path(path_type=Path), help="Where to write it (default: NAME.yaml here).")
def policy_new(
    call: Call, *, name: str, friends: tuple[str, ...], rescue: str, lists: tuple[str, ...], out: Path | None
) -> None:
    """Write the ready profile NAME (home, phone, offline, ...) for --network, with your own addresses.

    `assent pages` lists the profiles. Look the file over, and put it in force with `assent policy set`.
    """
    known = {path.stem: path for path in shipped("configs").glob("*.yaml")}
    if name not in known:
        raise UsageError(f"there is no ready profile {shown(name, 40)}: {', '.join(sorted(known))}")
    datadir = None if call.network else call.locate_if_any()
    network = call.network or (NETWORKS[0] if datadir is None else datadir.network)
    text = known[name].read_text(encoding="utf-8")
    text = re.sub(r"^network: \w+", f"network: {network}", text, count=1, flags=re.MULTILINE)
    if name in _RESCUES:
        text = _with_rescue(text, rescue, _RESCUES[name])
        named = {"suppliers" if name == "company" else "friends": [*friends]}
    else:
        named = {"friends": [*friends] or [rescue] * bool(rescue), "rescue": [rescue] * bool(rescue)}
    for one in lists:
        which, _, address = one.partition("=")
        named.setdefault(which, []).append(address)
    for which, addresses in named.items():
        if addresses and not _list(which).search(text):
            call.output.talk(f"{name} has no list {shown(which, 40)}: its addresses are left out")
        text = _listed(text, which, addresses)
    target = out or Path(f"{name}.yaml")
    try:
        profile_of_text(text, str(target))
    except SettingsError as wrong:
        raise UsageError(
            f"{wrong} (give your own addresses of {network}: --friend, --rescue, --list NAME=ADDRESS)"
        ) from None
    write_private(target, text.encode(), replace=False)
    call.output.give({"file": str(target), "network": network}, str(target))


def _listed(text: str, name: str, addresses: Sequence[str]) -> str:
    """The profile with these addresses in one of its lists, if it has that list and there are any."""
    items = "".join(f"    - {address}\n" for address in addresses)
    return _list(name).sub(lambda found: found[1] + items, text, count=1) if items else text


def _list(name: str) -> re.Pattern[str]:
    return re.compile(rf"^(  {re.escape(name)}:.*\n)(?:    - .*\n)+", re.MULTILINE)


def _with_rescue(text: str, address: str, then: str) -> str:
    """A profile without a rescue, with one to this address if there is any."""
    rescue = f"rescue:\n  to: {address}\n  fee: 200_000sat\n  then: {then}\n"
    return text.replace("\nchange:", f"\n{rescue}\nchange:", 1) if address else text
