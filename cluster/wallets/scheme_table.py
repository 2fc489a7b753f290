"""The schemes that this program speaks, and which specifications made the wallets that it still signs for."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.wallets.charter import Charter
from cluster.wallets.frost import FROST, Frost
from cluster.wallets.musig2 import MUSIG2, Musig2
from cluster.wallets.scheme import Gathering, Known, Scheme, SecretScheme

__all__ = ["SCHEMES", "check_new", "gather", "scheme_of", "secret_scheme_of", "spec_of"]

SCHEMES = tuple(f"{scheme.name} {scheme.spec}" for scheme in (FROST, MUSIG2))
"""What new wallets are made by, and what Hello says: with unequal versions honest signers would blame each other."""

_MADE_BY: dict[str, Frost | Musig2] = {
    "frost BIP445/0.12.1 ChillDKG/0.3.0": FROST,
    "musig2 BIP327/1.0.3 BIP328 BIP390": MUSIG2,
}
"""Every specification that ever made a wallet, and what reads and signs for its wallets today.

A new version of a specification gets a new line. No line ever goes: the wallets that it made would be lost.
"""


def spec_of(scheme: str) -> str:
    """The specifications by which this program makes new wallets of a scheme."""
    return next(known.partition(" ")[2] for known in SCHEMES if known.startswith(f"{scheme} "))


def scheme_of(charter: Charter) -> Scheme:
    """The scheme of a wallet, by the specification that made it; ValueError when this program does not know that."""
    return _maker(charter)


def secret_scheme_of(charter: Charter) -> SecretScheme:
    """The secret side of a charter's scheme, for the vault alone; ValueError as `scheme_of`."""
    return _maker(charter)


def check_new(charter: Charter) -> None:
    """ValueError, naming both versions, unless a new wallet is to be made by what this program speaks today."""
    if f"{charter.scheme} {charter.spec}" not in SCHEMES:
        raise ValueError(
            f"{charter.scheme} {charter.spec}, and this program makes wallets by {', '.join(SCHEMES)}"
        )


def gather(charter: Charter, messages: Sequence[bytes], known: Known) -> Gathering:
    """Begin the coordinator's side of key generation with everybody's first messages. Raises KeygenTrouble."""
    return scheme_of(charter).gathering(charter, messages, known)


def _maker(charter: Charter) -> Frost | Musig2:
    made_by = f"{charter.scheme} {charter.spec}"
    if made_by not in _MADE_BY:
        raise ValueError(f"{made_by} is unknown; this program knows {', '.join(_MADE_BY)}")
    return _MADE_BY[made_by]
