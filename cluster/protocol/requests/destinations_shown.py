"""The destinations that a proposed change of a policy concerns, as every consent screen shows them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby

from msgspec import Struct

__all__ = ["DestinationShown", "PayeeFileNeeded", "destination_lines"]


class DestinationShown(Struct, frozen=True, omit_defaults=True):
    """A destination that a policy change adds, removes or uses in another way.

    Attributes:
        to: an address, `node:KEY`, `script:HEX`, a descriptor with its indexes, or a keyword such as `anyone`.
        change: `added`, `removed`, or `moved` if both policies name it.
        now_in: the tiers, deny rules, rescue and lists that name it only in the new policy.
        no_longer_in: those that name it only in the old policy.
        unverified_name: the proposer's comment beside it, which no digest covers.
    """

    to: str
    change: str
    now_in: list[str]
    no_longer_in: list[str]
    unverified_name: str | None = None


class PayeeFileNeeded(Struct, frozen=True):
    """A payee file that this device must be given before it consents, since only its digest is announced."""

    name: str
    digest: str

    def __str__(self) -> str:
        return f"the payee file {self.name} with the digest {self.digest[:16]}"


def destination_lines(destinations: Iterable[DestinationShown]) -> Iterator[str]:
    """Yield one line for each destination, under a heading that says which rules use it."""
    for heading, group in groupby(destinations, _heading):
        yield heading
        for destination in group:
            name = destination.unverified_name
            yield f"  {destination.to}" + (f'  (the proposer calls it "{name}")' if name else "")


def _heading(destination: DestinationShown) -> str:
    uses = (("now in", destination.now_in), ("no longer in", destination.no_longer_in))
    return (
        "; ".join([destination.change, *(f"{words} {', '.join(rules)}" for words, rules in uses if rules)])
        + ":"
    )
