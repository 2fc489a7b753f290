"""The parties of one wallet, as the analysis of losses needs them."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from policy.profile.profile import Profile


@dataclass(frozen=True, slots=True)
class Signer:
    """A node that holds a share of the wallet. `profile` is None if its policy is not known."""

    name: str
    role: str
    profile: Profile | None


@dataclass(frozen=True, slots=True)
class Person:
    """An approver and their roles."""

    name: str
    roles: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Client:
    """A client. `person` names the approver who owns it, and who therefore cannot approve its requests."""

    name: str
    person: str = ""


@dataclass(frozen=True, slots=True)
class Membership:
    """One wallet's threshold and parties. No two parties have the same name.

    In a MuSig2 wallet (`is_musig2`) exactly `threshold` keys sign. `outsiders` names its keys that belong to no
    node, and so have no policy. Recovery leaves are not part of the analysis.
    """

    threshold: int
    nodes: tuple[Signer, ...]
    people: tuple[Person, ...]
    clients: tuple[Client, ...]
    is_musig2: bool = False
    outsiders: tuple[str, ...] = ()

    @property
    def profiles(self) -> tuple[Profile, ...]:
        """The profiles that are known."""
        return tuple(node.profile for node in self.nodes if node.profile is not None)

    @property
    def unknown(self) -> tuple[str, ...]:
        """The names of the nodes whose profiles are not known."""
        return tuple(node.name for node in self.nodes if node.profile is None)

    def clients_without(self, absent: Collection[str]) -> tuple[Client, ...]:
        """Return the clients that are not absent, and whose owners are not."""
        return tuple(c for c in self.clients if c.name not in absent and c.person not in absent)
