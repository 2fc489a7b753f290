"""`assent.Node`: a running node, for a program that acts as its owner."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Self

from assent._calls import UnlockedKeys, check_seconds, check_type, locate, passphrase_required
from assent._client.rescue.freezes import freeze_as_owner, wallets_to_thaw
from assent._device.approving.approvals import (
    check_approval,
    check_expected_text,
    find_matter,
    text_to_sign,
    with_fingerprint,
)
from assent._device.policies.policies import change_waits
from assent._device.policies.profile_files import read_profile_files, read_profile_text
from assent.events import Progress, ignore
from assent.node import Node as ControlledNode
from assent.node import Signer
from cluster.admin.control.pending import DecisionResult, Matter, PolicySet
from cluster.admin.control.replies import FreezeState
from cluster.errors import UsageError, Waiting
from cluster.signer.judge.profiles import Texts
from policy.reading.alarms import MAX_FREEZE_MS

__all__ = ["Node"]


# A subclass avoids an import cycle: it calls the workflows, which import the base class.
class Node(ControlledNode):
    """A running node on this machine, reached through its control socket. Get one from `Node.open`.

    The node itself enforces the safeguards, such as the number to type and the cooldown of a looser policy. `signer`
    replaces the key that `open` has unlocked, and is rarely needed.
    """

    _keys: UnlockedKeys | None = None

    @classmethod
    def open(
        cls,
        datadir: str | os.PathLike[str] | None = None,
        *,
        network: str | None = None,
        passphrase: str | None = None,
    ) -> Self:
        """Find a running node. Only `approve`, `thaw` and `set_policy` need the passphrase."""
        check_type(str, optional=True, passphrase=passphrase)
        node = cls(locate(datadir, network))
        node.require_running()
        node._keys = None if passphrase is None else UnlockedKeys(node.datadir, passphrase)
        return node

    def close(self) -> None:
        """Forget the owner's key. The end of a `with` block does this too."""
        self._keys = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<assent.Node in {self.datadir.path}>"

    def pending(self) -> list[Matter]:
        """Return the requests, wallets and policy changes that wait for the owner's decision."""
        return [with_fingerprint(matter) for matter in super().pending()]

    def approve(
        self,
        subject_id: str,
        signer: Signer | None = None,
        *,
        number: str = "",
        accept_unreviewed: bool = False,
        text: str | None = None,
    ) -> DecisionResult:
        """Approve a request or a proposed wallet, by its id from `pending`.

        Some policies require `number`, which the payer sees as `PaymentInfo.number`. Raises Waiting or Refused with
        the code `approval-not-enough` if the node's policy still does not let it sign. On mainnet a channel wallet
        needs `accept_unreviewed`, because no outsider has reviewed its protocol. A proof is approved only if
        `text` is exactly its text, so that no program takes one for a payment of 0 sat.
        """
        check_type(str, subject_id=subject_id, number=number)
        check_type(str, optional=True, text=text)
        matter = find_matter(self, subject_id)
        check_expected_text(text_to_sign(matter), text, "`text`")
        signer = signer or self._signer()
        reply = super().approve(matter.id, signer, number=number, accept_unreviewed=accept_unreviewed)
        check_approval(reply, number_option="`number`")
        return reply

    def refuse(self, subject_id: str) -> DecisionResult:
        """Reject a request or a proposed wallet, or cancel a policy change. Other nodes may still sign."""
        check_type(str, subject_id=subject_id)
        return super().refuse(find_matter(self, subject_id).id)

    def freeze(self, wallet: str = "", *, everywhere_ms: int = 0) -> FreezeState:
        """Block spending from a wallet at this node until `thaw`. Without a name, from every wallet.

        With `everywhere_ms`, the other nodes block it too, for that long (at most 30 days), and nobody can lift
        that. The call then waits up to 15 seconds for their replies. The result describes the first wallet.
        """
        check_type(str, wallet=wallet)
        check_type(int, everywhere_ms=everywhere_ms)
        if everywhere_ms > MAX_FREEZE_MS:
            raise UsageError("a freeze lasts at most 30 days", code="duration-too-long")
        if everywhere_ms:
            check_seconds(everywhere_ms=everywhere_ms / 1000)
        return freeze_as_owner(ControlledNode(self.datadir), [wallet], everywhere_ms).checked()

    def thaw(self, wallet: str = "", signer: Signer | None = None) -> FreezeState:
        """Lift the owner's freeze of a wallet, or of all, at this node. A freeze by others lasts until it expires."""
        check_type(str, wallet=wallet)
        node, signer = ControlledNode(self.datadir), signer or self._signer()
        replies = [node.thaw(name, signer) for name in wallets_to_thaw(node, wallet)]
        return replies[0]

    def set_policy(
        self,
        texts: os.PathLike[str] | str | Texts,
        signer: Signer | None = None,
        *,
        wallet: str = "",
        progress: Progress = ignore,
    ) -> PolicySet:
        """Propose a policy: the path of its file, or its text of several lines. `wallet` limits it to one wallet.

        A tighter policy applies at once. A looser one raises Waiting with the code `policy-change-pending`, and
        applies by itself after the consents and the cooldown that the active policy requires. Without `wallet`, a
        change of the rescue is also proposed for channel wallets with the same address or none; see `changes`.
        If only that fails, raises StateError with the code `rescue-not-copied`. Before anything is proposed,
        `progress` gets a warning for each line of a payee file with an address that is left out.
        """
        from assent._device.policies.channel_rescues import check_copied
        from assent._device.policies.setting import set_at_running_node

        check_type((os.PathLike, str, Texts), texts=texts)
        check_type(str, wallet=wallet)
        if isinstance(texts, str) and "\n" in texts:
            texts = read_profile_text(texts, self.datadir.network)
        elif not isinstance(texts, Texts):
            texts = read_profile_files(Path(texts), None, self.datadir.network, progress)
        result, rescues = set_at_running_node(
            ControlledNode(self.datadir), texts, wallet, signer or self._signer()
        )
        check_copied(rescues, result.change)
        if result.change is not None:
            lines = [str(change_waits(result.change)), *(rescue.describe() for rescue in rescues)]
            raise Waiting("; ".join(lines), code="policy-change-pending")
        return result

    def _signer(self) -> Signer:
        if (keys := self._keys) is None:
            raise passphrase_required("Node")
        return keys.identity().sign
