"""What was in force at a node when it wrote a record: its members, wallets, policies, freezes and suspensions."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from functools import cached_property

from assent._device.node_log.entries import PolicyUsed
from cluster.admin.policy.policy_payees import payees_in
from cluster.errors import ClusterError
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.journal import FrozenRecord, PolicyRecord, RosterRecord, WalletRecord
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.members import Resumed, Suspended
from cluster.protocol.records.signer.freezes import FreezeReceived
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.origin import charter_with
from cluster.signer.judge.profiles import texts_of
from policy.profile.payee_lists import unpacked
from policy.profile.profile import Profile
from taproot import Network, PublicWallet, WalletPath, payee_text

__all__ = ["KeysOf", "NodeState", "PastPolicy"]

KeysOf = Callable[[Charter], PublicWallet | None]
"""Returns the public keys of the wallet with this first charter, or None. The log has them only encrypted."""


class PastPolicy:
    """A policy record, parsed on first use. `wallet` is "" for the default policy."""

    def __init__(self, record: PolicyRecord, wallet: str) -> None:
        self.record = record
        self.wallet = wallet

    @property
    def text(self) -> str:
        """The text, followed by that of the base."""
        return f"{self.record.text}\n{self.record.base}"

    @cached_property
    def profile(self) -> Profile | None:
        """The parsed policy, or None if this release no longer accepts its text."""
        texts = texts_of(self.record)
        try:
            return profile_of_texts(texts.text, texts.base, texts.payees)
        except (ValueError, ClusterError):
            return None

    @cached_property
    def used(self) -> PolicyUsed:
        """How an entry names this policy."""
        name = "" if self.profile is None else self.profile.name
        return PolicyUsed(name, self.record.version, self.record.digest.hex(), self.wallet)

    @cached_property
    def names(self) -> dict[str, str]:
        """The comment beside each address that has one."""
        payees = () if self.profile is None else payees_in(self.profile, self.text)
        return {payee.to: payee.unverified_name for payee in payees if payee.unverified_name}

    def payee_files(self) -> dict[str, list[str]]:
        """Return the addresses of each payee file, by its digest in hex."""
        network = None if self.profile is None else self.profile.network
        return {
            digest.hex(): sorted(
                (network and payee_text(script, network)) or f"script:{script.hex()}"
                for script in unpacked(packed)
            )
            for digest, packed in texts_of(self.record).payees
        }


class NodeState:
    """The state of the node with the identity key `me`, after the records that it has been given."""

    def __init__(self, me: bytes, network: str, keys_of: KeysOf) -> None:
        self.me = me
        self.network = Network(network)
        self.roster_store = RosterStore(Roster(1, network, NO_WALLET, 1, (), (), (), ()), me)
        self.keys: dict[bytes, PublicWallet | None] = {}
        self.suspended: set[bytes] = set()
        self.frozen_ms = defaultdict[bytes, list[int]](list)
        self._keys_of = keys_of
        self._policies: dict[bytes, PastPolicy] = {}

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take the next record."""
        self.roster_store.apply(entry)
        match entry:
            case RosterRecord():
                self.roster_store = RosterStore(decode(entry.roster, Roster), self.me)
            case WalletRecord():
                self.keys[wallet_id] = self._keys_of(self.roster_store.charters[wallet_id])
            case PolicyRecord():
                self._policies[wallet_id] = PastPolicy(entry, self.wallet_name(wallet_id))
            case Suspended():
                self.suspended.add(entry.member)
            case Resumed():
                self.suspended.discard(entry.member)
            case FrozenRecord() | FreezeReceived():
                self.frozen_ms[wallet_id].append(entry.at_ms)
            case _:
                pass

    @property
    def roster(self) -> Roster:
        """The roster that the node obeyed."""
        return self.roster_store.roster

    def policy_for(self, wallet_id: bytes) -> PastPolicy | None:
        """Return the wallet's own policy, or else the default one."""
        return self._policies.get(wallet_id) or self._policies.get(NO_WALLET)

    def wallet_name(self, wallet_id: bytes) -> str:
        """Return a wallet's name, "" for no wallet, or the start of the id if the node has no such wallet."""
        if wallet_id == NO_WALLET:
            return ""
        charter = self.roster_store.charters.get(wallet_id)
        return wallet_id.hex()[:16] if charter is None else charter.name

    def path_of(self, wallet_id: bytes, script: bytes) -> WalletPath | None:
        """Return the path of a script if the wallet's keys are known and it counts as the wallet's own."""
        keys = self.keys[wallet_id]
        return None if keys is None else keys.find_own(script)

    def other_wallet_with(self, payer_id: bytes, script: bytes) -> str:
        """Return the name of another wallet of this node that is known to have this script, or ""."""
        others = (it for it in self.keys if it != payer_id and self.path_of(it, script) is not None)
        return self.wallet_name(next(others, NO_WALLET))

    def holders(self, wallet_id: bytes) -> tuple[bytes, Charter]:
        """Return the id of a wallet's share epoch, which is empty for the first, and its charter in that."""
        first = self.roster_store.charters[wallet_id]
        later = next((it for it in self.roster.shares if it.wallet_id == wallet_id), None)
        return (b"", first) if later is None else (later.id, charter_with(first, later))

    def consenting(self, keys: Iterable[bytes], wallet_id: bytes) -> tuple[str, ...]:
        """Return the names of those among `keys` whose consent counted."""
        roster = self.roster
        counted = (key for key in keys if roster.standing(key, wallet_id).may_consent)
        return tuple(roster.name_of(key) for key in counted if key not in self.suspended)
