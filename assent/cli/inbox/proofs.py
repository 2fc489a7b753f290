"""Has an owner or approver confirm a request to sign a text, and the others that have the same text."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

import click

from assent._device.approving.approvals import check_expected_text
from assent.cli.common.prompts import confirmed_by_user
from cluster.admin.signing.proof_shown import proof_summary
from cluster.errors import Refused
from cluster.protocol.requests.match_words import request_words

if TYPE_CHECKING:
    from assent.cli.common.call import Call
    from assent.cli.inbox.reply import Reply
    from cluster.admin.control.pending import ProofShown

__all__ = ["confirm_proof"]


def confirm_proof(call: Call, reply: Reply, text: str, others: Mapping[str, ProofShown]) -> list[str]:
    """Have the proof that was just shown confirmed, and return the ids of the `others` that the user includes.

    These have the same text, wallet and requester. Only a person at the prompt can include them. Without one,
    the caller must have named the text.
    """
    if reply.is_sure or not call.passphrase.asks:
        check_expected_text(text, reply.message, "--message")
        return []
    if not others:
        if not confirmed_by_user("Sign this text? Type yes"):
            raise Refused("not approved; nothing was changed", code="not-confirmed")
        return []
    call.output.talk("The same text also waits for you in:")
    for request_id, proof in others.items():
        words = request_words(bytes.fromhex(request_id))
        call.output.talk(f"  request {request_id[:16]}, which {proof_summary(proof)}; match words: {words}")
    question = f"Sign this text? Type all for these {len(others) + 1} requests, or yes for the first alone"
    typed = click.prompt(question, default="no", show_default=False, err=True).strip().lower()
    if typed not in {"all", "yes", "y"}:
        raise Refused("not approved; nothing was changed", code="not-confirmed")
    return list(others) if typed == "all" else []
