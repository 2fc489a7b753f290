"""A phone's key shares, which are in memory only while the owner has unlocked the seed for an approval."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.protocol.keys.seed import Secrets
from cluster.protocol.machine.step import Now
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Holders
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.origin import with_holders
from cluster.protocol.wallets.scheme import KeygenError, Known
from cluster.protocol.wallets.wallet import Wallet, read_wallet
from cluster.signer.judge.asking import asking
from cluster.signer.judge.judgement import Judgement, Replies, WaitStart
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.node.vault import Vault
from policy.budget.book import Book
from policy.judging import tags
from policy.judging.facts import AgeFacts, ChainFacts, ChainUnknown
from policy.judging.rescuing import is_rescue

__all__ = ["NO_FILTERS", "AskingJudge", "LentVault", "locked"]

NO_FILTERS = "a phone cannot follow blocks by their filters; replace `use: filters` with `use: statements`"


def locked(index: int) -> Secrets:
    """Raise KeygenError. The vault calls this stub instead of deriving secret keys while the phone is locked."""
    raise KeygenError("keygen-locked")


@dataclass
class LentVault(Vault):
    """A phone's store of key shares. While it is locked, it holds only the wallets' public data."""

    _recovery_inputs: dict[bytes, tuple[Charter, bytes, Known, Holders | None]] = field(
        default_factory=dict, repr=False
    )

    @property
    def is_open(self) -> bool:
        """True if the shares are in memory."""
        return self.secrets is not locked

    def recover(
        self, charter: Charter, recovery_data: bytes, known: Known, holders: Holders | None = None
    ) -> Wallet:
        """Rebuild a wallet and verify it against its charter. If the vault is unlocked, also recover the share."""
        if self.is_open:
            wallet = Vault.recover(self, charter, recovery_data, known, holders)
        else:
            wallet = with_holders(read_wallet(charter, recovery_data, known), holders)
        self._recovery_inputs[charter.wallet_id] = (charter, recovery_data, known, holders)
        return wallet

    def lend(self, secrets: Callable[[int], Secrets]) -> None:
        """Unlock the vault, deriving all shares from the seed's secrets."""
        self.secrets = secrets
        for inputs in self._recovery_inputs.values():
            Vault.recover(self, *inputs)

    def take_back(self) -> None:
        """Lock the vault, dropping the shares and wiping the nonces."""
        self.secrets = locked
        self._shares.clear()
        self._first_shares.clear()
        for batch in self._nonces.values():
            batch.wipe()
        self._nonces.clear()
        self.forget_channels()


class AskingJudge(PolicyJudge):
    """A policy evaluator that always asks the owner before approving, because a phone never signs unattended."""

    vault: LentVault

    def _chain(self, subject: Subject, book: Book, now: Now) -> ChainFacts | ChainUnknown | None:
        """Name the cause if a profile that this phone took over from another device needs filters."""
        profile = self.profiles.profile_for(subject.wallet.wallet_id)
        if profile is not None and profile.oracles is not None and profile.oracles.by_filters:
            return ChainUnknown(tags.CHAIN_QUORUM, NO_FILTERS)
        return super()._chain(subject, book, now)

    def _waiting_since_ms(self, wait: WaitStart) -> int:
        """Count a payment's delay by the phone's confirmed clock, because a phone has hardly any running time."""
        return min(super()._waiting_since_ms(wait), wait.wall_ms)

    def _age(self, replies: Replies, now: Now) -> AgeFacts:
        """Take the lowest age that a node has counted. With no such node online, go by the phone's date."""
        own_ms = 0 if replies.wait is None else max(0, now.wall_ms - replies.wait.wall_ms)
        counted = (wait.age_s * 1000 for wait in replies.peers.waits if not wait.is_reported)
        return replace(super()._age(replies, now), age_ms=min(counted, default=own_ms), is_reported=True)

    def _is_rescue(self, subject: Subject) -> bool:
        """Return True for a rescue, whose approval a stolen device must not undo by refusing."""
        profile = self.profiles.profile_for(subject.wallet.wallet_id)
        return profile is not None and is_rescue(profile, subject.spend)

    def judge_by_policy(self, subject: Subject, words: Replies, now: Now) -> Judgement:
        """Evaluate the policy, but never approve a request until the owner has approved it and unlocked the share."""
        judgement = super().judge_by_policy(subject, words, now)
        is_approved = words.owner is not None and words.owner.yes
        is_contested = words.owner is not None and words.owner.is_contested and not self._is_rescue(subject)
        if not judgement.approves or (is_approved and self.vault.is_open and not is_contested):
            return judgement
        question = "the policy allows this without approval, but a phone always asks you"
        if is_contested:
            question = "you approved this before this phone knew of a refusal on another device"
        elif is_approved:
            question = "you approved this, but the key share has locked since; approve again to unlock it"
        return asking(judgement, question)
