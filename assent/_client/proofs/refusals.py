"""The errors of a proof that cannot be requested, or that was refused."""

from __future__ import annotations

from cluster.devices.client_views import SigningView
from cluster.errors import ClusterError, Refused, UsageError
from cluster.protocol.board.votes import is_owners_refusal
from cluster.protocol.messages.states import StatusState
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.wallet import Wallet
from taproot.messages.message_text import text_fault

__all__ = [
    "check_text",
    "check_wallet",
    "claim_error",
    "outer_space",
    "pasted_character",
    "with_way_back",
]

_PASTED = {"\t": "a tab", "\r": "a Windows line end (carriage return)"}


def check_text(text: str) -> None:
    """Raise UsageError if no node would sign this text."""
    if (fault := text_fault(text)) is None:
        return
    if text.strip() and (pasted := pasted_character(text)):
        raise UsageError(f"the text has {pasted}, which cannot be signed; remove it", code="proof-text")
    raise UsageError(f"{fault}; ask for another text", code="proof-text")


def pasted_character(text: str) -> str:
    """Name the first tab or carriage return of a text and its position, or return ""."""
    names = (f"{_PASTED[char]} at position {at}" for at, char in enumerate(text, 1) if char in _PASTED)
    return next(names, "")


def outer_space(text: str) -> str:
    """Name the white space around a text, as in `a space at its end`, or return ""."""
    return " and ".join(
        ("a line break" if char == "\n" else "a space") + f" at its {side}"
        for side, char in (("start", text[:1]), ("end", text[-1:]))
        if char.isspace()
    )


def check_wallet(wallet: Wallet) -> None:
    """Raise UsageError for a channel wallet."""
    if is_channel_wallet(wallet.charter):
        raise UsageError(
            f"wallet {wallet.charter.name} is a channel wallet, which signs no proofs; use another wallet",
            code="proof-channel-wallet",
        )


def claim_error(bad: BadRequest) -> UsageError:
    """Return the error for a request that the nodes would reject."""
    if bad.code == "proof-cosigner":
        return UsageError(f"{bad}; use a wallet that the nodes can sign for alone", code="proof-cosigner")
    return UsageError(str(bad), code=bad.code)


def with_way_back(error: ClusterError, view: SigningView) -> ClusterError:
    """Add to the error of a refused proof what to do if the refusal was a mistake."""
    codes = {code for node in view.nodes.values() if node.verdict for code in node.verdict.codes}
    is_by_person = not all(view.votes.replies().values()) or any(
        node.verdict is not None and is_owners_refusal(node.verdict) for node in view.nodes.values()
    )
    if view.state != StatusState.REFUSED or (codes and not is_by_person and "policy-person-no" not in codes):
        return error
    advised = Refused(
        f"{error}; if that was a mistake, run this command again, and have whoever refused approve the new request",
        code=error.code,
    )
    advised.facts.update(error.facts)
    return advised
