"""The kinds of wallets that an owner can lose access to: how each is made, and who of its members must sign."""

from __future__ import annotations

import tarfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from e2e.cosigner_process import expression
from stored.archives import STORED

from cluster.protocol.wallets.backup import read_backup

NODES = ("home", "phone", "offline")
OUTSIDER = expression()
"""The key of somebody who is not a node."""
MINE = "bcrt1qsf800p6p285u338hc0yzr589mftr5s9m9wknx2"
"""An address of the owner's in another wallet, as the pages have it."""
KNOWN = "bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d"
"""The one that the policies of release 1 have."""


@dataclass(frozen=True)
class Kind:
    """One wallet, called as it is in its cluster.

    Args:
        threshold: how many must sign.
        made: what else `assent wallet create` was told.
        members: the nodes that sign.
        cosigned: an outsider must sign too.
        archive: the data directories of an earlier release that hold it.
        place: where its coins go in the end.
    """

    wallet: str
    threshold: int
    made: tuple[str, ...] = ()
    members: tuple[str, ...] = NODES
    cosigned: bool = False
    archive: Path | None = None
    place: str = MINE

    def __str__(self) -> str:
        """How a test names it."""
        return f"{self.archive.name.partition('.')[0]}-{self.wallet}" if self.archive else self.wallet

    @property
    def needed(self) -> int:
        """How many nodes must sign."""
        return self.threshold - self.cosigned


MADE = (
    Kind("any-two", 2),
    Kind("all-three", 3),
    Kind("tree", 2, ("--scheme", "musig2")),
    Kind(
        "heirs",
        2,
        (
            *("--heir", f"daughter={OUTSIDER}"),
            *("--leaf", "alone=and_v(v:pk(offline),older(365d))"),
            *("--leaf", "heirs=and_v(v:pk(musig(offline,daughter)),older(57600))"),
        ),
    ),
    Kind(
        "shared",
        3,
        ("--scheme", "musig2", "--members", "home,phone", "--cosigner", f"core={OUTSIDER}"),
        ("home", "phone"),
        cosigned=True,
    ),
)


def kept(archive: Path) -> Iterator[Kind]:
    """The wallets in the data directories of an earlier release, by the copies that an owner made of them."""
    with tarfile.open(archive) as tar:
        for member in tar:
            if Path(member.name).match("home.*.json"):
                charter = read_backup(tar.extractfile(member).read())[1].charter
                yield Kind(charter.name, charter.t, archive=archive, place=KNOWN)


KINDS = (*MADE, *(kind for archive in sorted(STORED.glob("release-*.tar.gz")) for kind in kept(archive)))
