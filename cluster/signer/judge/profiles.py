"""A node's active profiles. Each comes from its latest log record, so editing the policy file has no effect.

A wallet without its own profile uses the default one. Only active profiles are parsed, so it does no harm if a
superseded profile no longer parses. Versions count from 1 for each wallet id.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Protocol

from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.payees.known_wallets import NO_WALLETS
from cluster.protocol.records.journal import PolicyListsRecord, PolicyRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.judge.listed import listed_in, pack_dates
from policy.comparing.diff import Diff, Direction, compare
from policy.profile.later_nodes import with_later_roles
from policy.profile.named_wallets import REFERENCE
from policy.profile.payee_lists import NO_PAYEES, PayeeLists
from policy.profile.profile import Profile

if TYPE_CHECKING:
    from policy.profile.oracles import OracleRule


class ReadPolicy(Protocol):
    """A parser of profiles."""

    def __call__(self, text: str, base: str, payees: PayeeLists = NO_PAYEES, /) -> Profile:
        """Parse the profile `text`. `base` is the text of its parent profile, if any. Raise ValueError if invalid."""


@dataclass(frozen=True, slots=True)
class Texts:
    """The text of a profile, and of the base profile that it extends (empty if none).

    `payees` holds the content of the profile's payee files. That field is ignored in comparisons, because the
    text already contains the files' digests.
    """

    text: str
    base: str = ""
    payees: PayeeLists = field(default=NO_PAYEES, compare=False)

    def __len__(self) -> int:
        return len(self.text.encode()) + len(self.base.encode())


@dataclass(frozen=True, slots=True)
class ProfileComparison:
    """A proposed profile compared with the active one. `base_digest` is the active one's hash, or zeros if none."""

    diff: Diff
    digest: bytes
    base_digest: bytes
    oracles: OracleRule | None
    base_oracles: OracleRule | None

    @classmethod
    def of(cls, old: Profile | None, new: Profile) -> ProfileComparison:
        """Compare a new profile with the active one, if there is one."""
        if old is None:
            return cls(compare(old, new), new.digest, NO_ID, new.oracles, None)
        return cls(compare(old, new), new.digest, old.digest, new.oracles, old.oracles)

    @property
    def first(self) -> bool:
        """True if there is no active profile yet."""
        return self.base_digest == NO_ID

    @property
    def loosens(self) -> bool:
        """True if the proposal may loosen any rule, in which case the owner alone cannot activate it at once."""
        return not self.first and self.diff.direction in {Direction.LOOSER, Direction.BOTH}


class Profiles:
    """The active profiles by wallet id. The default profile is stored under `NO_WALLET`."""

    filters_fault = ""
    """Why this device cannot follow blocks by their filters, or "" if it can."""

    wallets = NO_WALLETS
    """The wallets that a profile can name. A node sets them."""

    def __init__(self, read: ReadPolicy, network: str, later_roles: Collection[str] = ()) -> None:
        """Start with no profiles. Only profiles for `network` may be activated.

        `later_roles` are those of nodes that were added to the cluster.
        """
        self._later_roles = later_roles
        self._read = read
        self._network = network
        self._records: dict[bytes, PolicyRecord] = {}
        self._parsed: dict[bytes, Profile] = {}
        self._listed: dict[bytes, Mapping[bytes, int]] = {}
        self._base_version = 0

    def apply(self, record: PolicyRecord, wallet_id: bytes) -> None:
        """Make a policy record the active one for a wallet id. Its profile is parsed on first use."""
        self._records[wallet_id] = record
        self._parsed.pop(wallet_id, None)
        self._listed.pop(wallet_id, None)

    def supersede(self, record: PolicyRecord) -> None:
        """Number future profiles after `record`, an earlier profile that is not loaded because it no longer parses."""
        self._base_version = record.version

    def settle(self) -> None:
        """Parse the active profiles once the record log is replayed. Raise ValueError if one is now invalid."""
        for wallet_id, record in self._records.items():
            try:
                self._profile(wallet_id)
            except ValueError as error:
                text = f"the active policy (version {record.version}) no longer loads: {error}"
                raise ValueError(text) from error
            self.listed_since(wallet_id)  # fill the cache now, not during the first payment

    # Active profiles.

    @property
    def kept(self) -> Mapping[bytes, PolicyRecord]:
        """The latest policy record of each wallet id that has one."""
        return self._records

    def place(self, wallet_id: bytes) -> bytes | None:
        """Return `wallet_id` if the wallet has its own profile, `NO_WALLET` if it uses the default, else None."""
        if wallet_id in self._records:
            return wallet_id
        return NO_WALLET if NO_WALLET in self._records else None

    def in_force(self, wallet_id: bytes) -> PolicyRecord | None:
        """Return the record of the wallet's active profile, or None."""
        key = self.place(wallet_id)
        return None if key is None else self._records[key]

    def profile_for(self, wallet_id: bytes) -> Profile | None:
        """Return the wallet's active profile, or None."""
        key = self.place(wallet_id)
        return None if key is None else self._profile(key)

    def digest_for(self, wallet_id: bytes) -> bytes:
        """Return the digest (32 bytes) of the wallet's active profile, or zeros if it has none."""
        profile = self.profile_for(wallet_id)
        return NO_ID if profile is None else profile.digest

    def version_for(self, wallet_id: bytes) -> int:
        """Return the version of the wallet's active profile, or 0 if it has none."""
        record = self.in_force(wallet_id)
        return 0 if record is None else record.version

    def next_version(self, wallet_id: bytes) -> int:
        """Return the version that the next profile stored under this wallet id gets."""
        own = self._records.get(wallet_id)
        return 1 + (self._base_version if own is None else own.version)

    def listed_since(self, wallet_id: bytes) -> Mapping[bytes, int]:
        """Map each payee script in the wallet's active profile to the time at which it was added."""
        key = self.place(wallet_id)
        if key is None:
            return {}
        if key not in self._listed:
            self._listed[key] = listed_in(self._records[key], lambda: self._profile(key).listed_scripts)
        return self._listed[key]

    # Proposed profiles.

    def weigh(self, texts: Texts, wallet_id: bytes) -> ProfileComparison:
        """Compare a proposed profile with the active one. Raises ValueError if it is invalid or for another network."""
        profile = self.read_whole(texts)
        if profile.network.value != self._network:
            raise ValueError(
                f"this profile is for {profile.network.value}, but this node runs on {self._network}"
            )
        if self.filters_fault and profile.oracles is not None and profile.oracles.by_filters:
            raise ValueError(self.filters_fault)
        old = self.profile_for(wallet_id)
        return ProfileComparison.of(old, profile)

    def read(self, texts: Texts) -> Profile:
        """Parse a profile for inspection, allowing missing payee files. Raises ValueError if it is invalid."""
        return with_later_roles(self._read(texts.text, texts.base, self._lists_for(texts)), self._later_roles)

    def read_whole(self, texts: Texts) -> Profile:
        """Parse a profile for judging. Raises ValueError if it is invalid, or lacks a payee file or a wallet's id."""
        profile = self.read(texts)
        if profile.missing_payees:
            names = ", ".join(sorted(digest.hex()[:16] for digest in profile.missing_payees))
            raise ValueError(
                f"the payee files with digest {names} are missing; put them next to the profile and try again"
            )
        for wallet in (wallet for wallet in profile.named_wallets if not wallet.has_id):
            raise ValueError(f"only a running node that has {wallet} can add it to its policy; set it there")
        return profile

    def with_wallet_ids(self, texts: Texts) -> Texts:
        """Return a new profile with the id of each wallet that it names. Raise ValueError unless all are ours."""
        if not REFERENCE.search(texts.text + texts.base) or not (named := self.read(texts).named_wallets):
            return texts
        from cluster.signer.judge.wallet_ids import resolved, with_ids  # imported late: few profiles need it

        active = (wallet for key in self._records for wallet in self._profile(key).named_wallets)
        wallets = resolved(named, self.wallets, active)
        return Texts(with_ids(texts.text, wallets), with_ids(texts.base, wallets), texts.payees)

    def lists_of(self, texts: Texts) -> PayeeLists:
        """Return the payee lists that a profile refers to, for storing with it. Raises ValueError if one is missing."""
        named = self.read_whole(texts).payee_files
        return tuple(sorted(payees for payees in self._lists_for(texts) if payees[0] in named))

    def _lists_for(self, texts: Texts) -> PayeeLists:
        """Return every payee list that `texts` could refer to: its own, plus the lists of all active profiles."""
        if "file:" not in texts.text + texts.base:
            return NO_PAYEES
        known = {
            digest: payees for record in self._records.values() for digest, payees in texts_of(record).payees
        }
        return tuple({**known, **dict(texts.payees)}.items())

    def adopt(self, texts: Texts, wallet_id: bytes, *, at_ms: int, policy_ms: int) -> PolicyRecord:
        """Activate a profile and return its record to store. The caller must have checked that this is allowed."""
        record = self.entry_of(texts, wallet_id, at_ms=at_ms, policy_ms=policy_ms)
        self.apply(record, wallet_id)
        return record

    def entry_of(self, texts: Texts, wallet_id: bytes, *, at_ms: int, policy_ms: int) -> PolicyRecord:
        """Build the log record that makes `texts` the wallet's active profile, without storing or applying it."""
        profile, lists = self.read_whole(texts), self.lists_of(texts)
        before = self.listed_since(wallet_id)
        # An untrusted policy clock lags behind, and a script listed now must not appear to be older.
        listed_ms = max(policy_ms, at_ms)

        def since(script: bytes) -> int:
            return before.get(script, listed_ms)

        scripts = sorted(profile.listed_scripts)
        make: Callable[..., PolicyRecord] = PolicyRecord
        if lists:
            dates, date_indexes = pack_dates(scripts, since)
            make = partial(PolicyListsRecord, payees=lists, dates=dates, places=date_indexes)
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

    def _profile(self, key: bytes) -> Profile:
        if key not in self._parsed:
            record = self._records[key]
            self._parsed[key] = self.read_whole(texts_of(record))
        return self._parsed[key]


def texts_of(record: PolicyRecord) -> Texts:
    """Return the texts and payee lists in a policy record."""
    return Texts(
        record.text, record.base, record.payees if isinstance(record, PolicyListsRecord) else NO_PAYEES
    )
