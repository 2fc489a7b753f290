"""The errors of a proof that cannot be requested, or that a machine is too old for."""

from __future__ import annotations

from collections.abc import Collection

from cluster.devices.client_views import SigningView
from cluster.errors import ClusterError, PeerError, Refused, UsageError
from cluster.process.device_connection import ClientConnection
from cluster.protocol.messages.states import StatusState
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.proof_requests import PROOFS_REVISION
from cluster.protocol.requests.votes import is_owners_refusal
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.wallet import Wallet
from taproot.message_text import text_fault

__all__ = [
    "check_text",
    "check_wallet",
    "claim_error",
    "outer_space",
    "pasted_character",
    "too_old_error",
    "too_old_nodes",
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


def too_old_nodes(view: SigningView, roster: Roster) -> set[str]:
    """Return the names of the nodes that cannot read a request for a proof."""
    return {roster.name_of(key) for key in _too_old(view)}


def _too_old(view: SigningView) -> set[bytes]:
    return {
        key
        for key, node in view.nodes.items()
        if node.reach == "version-mismatch" or (node.verdict and _takes_it_for_a_psbt(node.verdict.codes))
    }


def _takes_it_for_a_psbt(codes: Collection[str]) -> bool:
    """A machine that knows proofs never gives this code for one."""
    return "malformed" in codes


def too_old_error(
    connection: ClientConnection, view: SigningView, names: Collection[str]
) -> ClusterError | None:
    """Return the error for a request that failed because the coordinator, or the nodes `names`, are too old."""
    client = connection.client
    is_old = client.has_greeted(client.coordinator) and not client.has_revision(
        client.coordinator, PROOFS_REVISION
    )
    if view.state == StatusState.REJECTED and (is_old or _takes_it_for_a_psbt(view.codes)):
        return PeerError(
            f"{connection.where} is too old for proofs; upgrade it to Assent 0.15 or later",
            code="coordinator-too-old",
        )
    old = view.subject.wallet.charter.participants(_too_old(view))
    if old and not view.subject.possible_without(old):
        return PeerError(
            f"too few nodes can sign proofs; upgrade {', '.join(sorted(names))} to Assent 0.15 or later",
            code="node-too-old",
        )
    return None
