"""Signs and verifies acknowledgements, certificates and verdicts. Each is bound to one wallet and its members."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache

from nacl.bindings import crypto_sign_open
from nacl.exceptions import BadSignatureError

from lightning.group import Group
from lightning.log.state import Proposal, State
from lightning.log.steps import Ack, Certificate, Entry, Fact, Verdict
from lightning.log.tags import Tag
from lightning.values import Refusal, digest

Signer = Callable[[bytes], bytes]
"""Returns the Ed25519 signature of a message by a member's identity key."""

_DOMAIN = b"assent/channel/statement\x00"


def entry_hash(group: Group, entry: Entry) -> bytes:
    """Return the hash by which acknowledgements name an entry."""
    return digest("entry", (group, entry))


def state_hash(group: Group, state: State) -> bytes:
    """Return the hash by which acknowledgements name a state."""
    return digest("state", (group, state))


def sign_ack(
    group: Group, entry: Entry, state: State, member: int, head: bytes, listed: Sequence[bytes], sign: Signer
) -> Ack:
    """Return a member's acknowledgement of `entry`, which leads to `state`."""
    subject = certificate_of(group, entry, state, ())
    return Ack(member, head, sign(_ack_message(group, subject, member, head, listed)), tuple(listed))


def certificate_of(group: Group, entry: Entry, state: State, acks: Sequence[Ack]) -> Certificate:
    """Return the unverified certificate that `acks` form for `entry`, which leads to `state`."""
    ordered = tuple(sorted(acks, key=lambda ack: ack.member))
    return Certificate(entry.height, entry_hash(group, entry), state_hash(group, state), ordered)


def check_ack(group: Group, subject: Certificate, ack: Ack) -> None:
    """Raise Refusal unless `ack` is valid for the height and hashes of `subject`, whose own acks are ignored."""
    message = _ack_message(group, subject, ack.member, ack.head, ack.listed)
    if not _is_signed(group, ack.member, message, ack.signature):
        raise Refusal(Tag.LOG_CERTIFICATE, f"the acknowledgement of member {ack.member} is not valid")


def check_certificate(group: Group, certificate: Certificate) -> None:
    """Raise Refusal unless the certificate has w or more acknowledgements, all valid and by different members."""
    _check_quorum(group, [ack.member for ack in certificate.acks], Tag.LOG_CERTIFICATE, "acknowledgements")
    for ack in certificate.acks:
        check_ack(group, certificate, ack)


def check_certified(group: Group, state: State, certificate: Certificate | None) -> None:
    """Raise Refusal unless `certificate` is valid and names `state`. Only the first state has none."""
    if certificate is None:
        if state != State():
            raise Refusal(Tag.LOG_CERTIFICATE, f"the state at height {state.height} has no certificate")
        return
    if (certificate.height, certificate.state_hash) != (state.height, state_hash(group, state)):
        raise Refusal(Tag.LOG_CERTIFICATE, f"the certificate is not for the state at height {state.height}")
    check_certificate(group, certificate)


def vouches(certificate: Certificate, channel_id: bytes) -> int:
    """Return how many members vouch for a channel's revocation in a verified certificate."""
    return len({ack.member for ack in certificate.acks if channel_id not in ack.listed})


def sign_verdict(group: Group, subject: Proposal | Fact, member: int, sign: Signer) -> Verdict:
    """Return a member's approval of a proposal, or its statement of a fact."""
    return Verdict(member, sign(_verdict_message(group, subject, member)))


def check_verdict(group: Group, subject: Proposal | Fact, verdict: Verdict) -> None:
    """Raise Refusal unless `verdict` is a member's valid verdict on `subject`."""
    message = _verdict_message(group, subject, verdict.member)
    if not _is_signed(group, verdict.member, message, verdict.signature):
        raise Refusal(Tag.LOG_VERDICTS, f"the verdict of member {verdict.member} is not valid")


def check_verdicts(group: Group, subject: Proposal | Fact, verdicts: Sequence[Verdict]) -> None:
    """Raise Refusal unless there are w or more verdicts on `subject`, all valid and by different members."""
    _check_quorum(group, [verdict.member for verdict in verdicts], Tag.LOG_VERDICTS, "verdicts")
    for verdict in verdicts:
        check_verdict(group, subject, verdict)


def _check_quorum(group: Group, members: Sequence[int], tag: Tag, what: str) -> None:
    if len(set(members)) != len(members):
        raise Refusal(tag, f"the {what} name a member twice")
    if len(members) < group.w:
        raise Refusal(tag, f"there are {len(members)} {what}, and {group.w} are needed")


def _ack_message(group: Group, of: Certificate, member: int, head: bytes, listed: Sequence[bytes]) -> bytes:
    return _DOMAIN + digest("ack", (group, of.height, of.entry_hash, of.state_hash, member, head, listed))


def _verdict_message(group: Group, subject: Proposal | Fact, member: int) -> bytes:
    return _DOMAIN + digest("proposal" if isinstance(subject, Proposal) else "fact", (group, subject, member))


def _is_signed(group: Group, member: int, message: bytes, signature: bytes) -> bool:
    return (
        0 <= member < group.n and len(signature) == 64 and _verify(group.members[member], message, signature)
    )


# A certificate is verified when it arrives, and again inside the next entry.
@lru_cache(maxsize=256)
def _verify(key: bytes, message: bytes, signature: bytes) -> bool:
    try:
        crypto_sign_open(signature + message, key)
    except (BadSignatureError, ValueError):
        return False
    return True
