"""The profiles in force at a node: each is what its newest record says, and no file can change it.

A wallet without a profile of its own goes by the profile for all. Only profiles in force are ever read: one that was
superseded need not load any more. Versions count the records of one wallet id, from 1.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Protocol

from cluster.judge.listed import dated, listed_in
from cluster.messages.kinds import NO_ID
from cluster.records.journal import PolicyListsRecord, PolicyRecord
from cluster.records.log import NO_WALLET
from policy.comparing.diff import Diff, Direction, compare
from policy.profile.payee_lists import NO_PAYEES, PayeeLists
from policy.profile.profile import Profile


class ReadPolicy(Protocol):
    """Types a profile's text and its base's (empty: none), with the lists that are here; ValueError if it cannot."""

    def __call__(self, text: str, base: str, payees: PayeeLists = NO_PAYEES, /) -> Profile:
        """As above."""


@dataclass(frozen=True, slots=True)
class Texts:
    """A profile as a person wrote it, and the text of the one that it extends; empty where it extends none.

    `payees` are the lists in files that came with it; whether texts are the same, their digests in the text say.
    """

    text: str
    base: str = ""
    payees: PayeeLists = field(default=NO_PAYEES, compare=False)

    def __len__(self) -> int:
        return len(self.text.encode()) + len(self.base.encode())


@dataclass(frozen=True, slots=True)
class Weighing:
    """What a proposed profile would change: the computed difference, and both digests (zeros: nothing in force)."""

    diff: Diff
    digest: bytes
    base_digest: bytes

    @property
    def first(self) -> bool:
        """Whether nothing is in force yet, so that there is nothing to loosen."""
        return self.base_digest == NO_ID

    @property
    def loosens(self) -> bool:
        """Whether anything at all becomes looser, so that the owner alone may not do it at once."""
        return not self.first and self.diff.direction in {Direction.LOOSER, Direction.BOTH}


class Profiles:
    """The profiles in force by wallet id; 32 zero bytes for the one that holds where a wallet has none."""

    def __init__(self, read: ReadPolicy, network: str) -> None:
        """`network` is the only one whose profiles may be put in force here."""
        self._read = read
        self._network = network
        self._kept: dict[bytes, PolicyRecord] = {}
        self._typed: dict[bytes, Profile] = {}
        self._listed: dict[bytes, Mapping[bytes, int]] = {}
        self._floor = 0

    def apply(self, kept: PolicyRecord, wallet_id: bytes) -> None:
        """A record of this node's own; only the newest of a wallet id is read, and only when it is needed."""
        self._kept[wallet_id] = kept
        self._typed.pop(wallet_id, None)
        self._listed.pop(wallet_id, None)

    def supersede(self, kept: PolicyRecord) -> None:
        """For a profile in force that cannot be read, where no other is known: only its version still counts."""
        self._floor = kept.version

    def settle(self) -> None:
        """All records are read: ValueError when a profile in force no longer loads."""
        for wallet_id, kept in self._kept.items():
            try:
                self._profile(wallet_id)
            except ValueError as error:
                text = f"the policy in force (version {kept.version}) no longer loads: {error}"
                raise ValueError(text) from error
            self.listed_since(wallet_id)  # now, and not with the first payment

    # What holds.

    @property
    def kept(self) -> Mapping[bytes, PolicyRecord]:
        """The newest record of each wallet id that has a profile."""
        return self._kept

    def place(self, wallet_id: bytes) -> bytes | None:
        """Under which id the profile for a wallet is kept: its own, the one for all, or none."""
        if wallet_id in self._kept:
            return wallet_id
        return NO_WALLET if NO_WALLET in self._kept else None

    def in_force(self, wallet_id: bytes) -> PolicyRecord | None:
        """The record that holds for a wallet."""
        place = self.place(wallet_id)
        return None if place is None else self._kept[place]

    def profile_for(self, wallet_id: bytes) -> Profile | None:
        """The profile that holds for a wallet."""
        place = self.place(wallet_id)
        return None if place is None else self._profile(place)

    def digest_for(self, wallet_id: bytes) -> bytes:
        """The digest (32 bytes) of the profile that holds for a wallet; zeros when there is none."""
        profile = self.profile_for(wallet_id)
        return NO_ID if profile is None else profile.digest

    def version_for(self, wallet_id: bytes) -> int:
        """The version of the profile that holds for a wallet; 0 when there is none."""
        kept = self.in_force(wallet_id)
        return 0 if kept is None else kept.version

    def next_version(self, wallet_id: bytes) -> int:
        """The version that the next profile kept under this id has."""
        own = self._kept.get(wallet_id)
        return 1 + (self._floor if own is None else own.version)

    def listed_since(self, wallet_id: bytes) -> Mapping[bytes, int]:
        """Since when, by the policy clock, each script has stood in a list of the profile that holds."""
        place = self.place(wallet_id)
        if place is None:
            return {}
        if place not in self._listed:
            self._listed[place] = listed_in(self._kept[place], lambda: self._profile(place).listed_scripts)
        return self._listed[place]

    # What would hold.

    def weigh(self, texts: Texts, wallet_id: bytes) -> Weighing:
        """What a text would change for a wallet; ValueError when it does not load, or is for another network."""
        profile = self.read_whole(texts)
        if profile.network.value != self._network:
            raise ValueError(
                f"this profile is for {profile.network.value}, and this node for {self._network}"
            )
        old = self.profile_for(wallet_id)
        return Weighing(compare(old, profile), profile.digest, NO_ID if old is None else old.digest)

    def read(self, texts: Texts) -> Profile:
        """The profile that a text describes, to be looked at; ValueError when it does not load."""
        return self._read(texts.text, texts.base, self._lists_for(texts))

    def read_whole(self, texts: Texts) -> Profile:
        """The same, to be judged by: ValueError too when it names a file of payees that is not here."""
        profile = self.read(texts)
        if profile.missing_payees:
            names = ", ".join(sorted(digest.hex()[:16] for digest in profile.missing_payees))
            raise ValueError(
                f"the payees of digest {names} are not here: give the profile with its files beside it"
            )
        return profile

    def lists_of(self, texts: Texts) -> PayeeLists:
        """The lists in files that a text names, to be kept with it; ValueError when one is not here."""
        named = self.read_whole(texts).payee_files
        return tuple(sorted(one for one in self._lists_for(texts) if one[0] in named))

    def _lists_for(self, texts: Texts) -> PayeeLists:
        """What came with a text, and what is in force here."""
        if "file:" not in texts.text + texts.base:
            return NO_PAYEES
        known = {digest: one for kept in self._kept.values() for digest, one in texts_of(kept).payees}
        return tuple({**known, **dict(texts.payees)}.items())

    def adopt(self, texts: Texts, wallet_id: bytes, *, at_ms: int, policy_ms: int) -> PolicyRecord:
        """Put a profile in force, whatever it changes; who may is asked before. Returns the record to keep."""
        kept = self.entry_of(texts, wallet_id, at_ms=at_ms, policy_ms=policy_ms)
        self.apply(kept, wallet_id)
        return kept

    def entry_of(self, texts: Texts, wallet_id: bytes, *, at_ms: int, policy_ms: int) -> PolicyRecord:
        """The record that puts a profile in force."""
        profile, lists = self.read_whole(texts), self.lists_of(texts)
        before = self.listed_since(wallet_id)
        # While the clock is in doubt the policy's time lies behind: what is listed now must not look older.
        listed_ms = max(policy_ms, at_ms)

        def since(script: bytes) -> int:
            return before.get(script, listed_ms)

        scripts = sorted(profile.listed_scripts)
        make: Callable[..., PolicyRecord] = PolicyRecord
        if lists:
            dates, places = dated(scripts, since)
            make = partial(PolicyListsRecord, payees=lists, dates=dates, places=places)
        return make(
            at_ms=at_ms,
            version=self.next_version(wallet_id),
            text=texts.text,
            base=texts.base,
            digest=profile.digest,
            previous=self.digest_for(wallet_id),
            policy_ms=policy_ms,
            listed=() if lists else tuple((script, since(script)) for script in scripts),
        )

    def _profile(self, place: bytes) -> Profile:
        if place not in self._typed:
            kept = self._kept[place]
            self._typed[place] = self.read_whole(texts_of(kept))
        return self._typed[place]


def texts_of(kept: PolicyRecord) -> Texts:
    """The texts that a record holds, with their lists."""
    return Texts(kept.text, kept.base, kept.payees if isinstance(kept, PolicyListsRecord) else NO_PAYEES)
