"""A phone's share: it is there for as long as its owner lends the seed for a yes, and no longer."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.judge.judgement import Judgement, Words
from cluster.judge.policy_judge import PolicyJudge
from cluster.keys.seed import Secrets
from cluster.machine.step import Now
from cluster.messages.kinds import Decision
from cluster.node.vault import Vault
from cluster.requests.subject import Subject
from cluster.wallets.charter import Charter
from cluster.wallets.scheme import KeygenTrouble, Known
from cluster.wallets.wallet import Wallet, read_wallet
from policy.judging import tags

__all__ = ["AskingJudge", "LentVault", "locked"]


def locked(index: int) -> Secrets:
    """What stands in the place of the secrets while nothing is lent."""
    raise KeygenTrouble("keygen-locked")


@dataclass
class LentVault(Vault):
    """A vault that knows its wallets always, and its shares of them only while it is open."""

    _kept: dict[bytes, tuple[Charter, bytes, Known]] = field(default_factory=dict, repr=False)

    @property
    def is_open(self) -> bool:
        """Whether the shares are here."""
        return self.secrets is not locked

    def recover(self, charter: Charter, recovery_data: bytes, known: Known) -> Wallet:
        """A wallet, checked whole against its charter; this node's share of it too, if the vault is open."""
        if self.is_open:
            wallet = Vault.recover(self, charter, recovery_data, known)
        else:
            wallet = read_wallet(charter, recovery_data, known)
        self._kept[charter.wallet_id] = (charter, recovery_data, known)
        return wallet

    def lend(self, secrets: Callable[[int], Secrets]) -> None:
        """Take all shares out of the seed again."""
        self.secrets = secrets
        for charter, recovery_data, known in self._kept.values():
            Vault.recover(self, charter, recovery_data, known)

    def take_back(self) -> None:
        """Forget shares and nonces."""
        self.secrets = locked
        self._shares.clear()
        for batch in self._nonces.values():
            batch.wipe()
        self._nonces.clear()


class AskingJudge(PolicyJudge):
    """Judges by the policy, and asks the owner all the same: a phone signs nothing by itself."""

    vault: LentVault

    def judge(self, subject: Subject, words: Words, now: Now) -> Judgement:
        """As the policy says; what it would approve takes the owner's yes, and the share that comes with it."""
        found = super().judge(subject, words, now)
        is_said = words.owner is not None and words.owner.yes
        if not found.approves or (is_said and self.vault.is_open):
            return found
        question = "the policy allows this by itself; on a phone it still takes your yes"
        if is_said:
            question = "your yes has grown old, and the share is locked again: say it once more"
        return replace(
            found,
            decision=Decision.ASK,
            codes=(tags.ASK,),
            reasons=(question,),
            question=(question,),
            asks_owner=True,
        )
