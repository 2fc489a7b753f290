"""What the user typed after `assent approve` or `assent refuse`."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from assent._device.approving.approvals import check_expected_text
from assent.cli.common.call import Call
from assent.cli.common.prompts import confirmed_by_user
from assent.cli.inbox.member_options import MemberOptions
from cluster.errors import Refused, UsageError

if TYPE_CHECKING:
    from assent._device.inbox.found import Found
    from assent._device.members.voters import Voter

__all__ = ["Reply"]


class Reply(Struct, frozen=True):
    """An answer to the entry `typed_id`. `is_sure` skips the confirmation; the other fields are the options."""

    typed_id: str
    approves: bool
    is_sure: bool = False
    number: str = ""
    words: str = ""
    accept_unreviewed: bool = False
    payee_files: tuple[Path, ...] = ()
    gatherer: str = ""
    out: Path | None = None
    member: MemberOptions = MemberOptions()
    message: str | None = None

    def for_only(self, waiting: Sequence[str]) -> Reply:
        """Return this approval without an id as one of the only entry among the ids that wait."""
        if len(waiting) != 1:
            cause = (
                f"{len(waiting)} things wait for you, so give the ID of one"
                if waiting
                else "nothing waits for you"
            )
            raise UsageError(
                f"{cause}; see `assent pending`", code="ambiguous-id" if waiting else "unknown-id"
            )
        return replace(self, typed_id=waiting[0])

    @property
    def lacks_id(self) -> bool:
        """True for an approval without an id, which a person confirms once she has seen the entry."""
        return self.approves and not self.typed_id

    def confirm(self, call: Call, found: Found[object], question: str) -> None:
        """Have an approval confirmed. Without a person to ask, the typed id must mean `found` beyond doubt."""
        if not self.approves:
            return
        if self.is_sure or not call.passphrase.asks:
            found.require_certain()
        elif not confirmed_by_user(f"{question} Type yes"):
            raise Refused("not approved; nothing was changed", code="not-confirmed")

    def check_message(self, text: str | None) -> None:
        """Raise UsageError if --message was given and is not `text`, which is None for anything but a proof."""
        if self.message is not None:
            check_expected_text(text, self.message, "--message")

    def to_members(self, call: Call, voter: Voter) -> None:
        """Give this answer to a change of members."""
        from assent.cli.member.answering import approve_change, change_prefix, refuse_change

        prefix = change_prefix(call, self.typed_id, approves=self.approves, yes=self.is_sure)
        if self.approves:
            approve_change(
                call,
                voter,
                prefix,
                words=self.words,
                accept_unreviewed=self.accept_unreviewed,
                yes=self.is_sure,
            )
        else:
            refuse_change(call, voter, prefix)
