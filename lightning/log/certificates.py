"""Signs and verifies acknowledgements, certificates and verdicts. Each is bound to one wallet and its members."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache

from nacl.bindings import crypto_sign_open
from nacl.exceptions import BadSignatureError

from lightning.group import Group
from lightning.log.pieces import Head, head_of
from lightning.log.state import RULES, Forward, Payment, Proposal, State
from lightning.log.steps import (
    Ack,
    Certificate,
    CertifiedEntry,
    End,
    Entry,
    Fact,
    Lapsed,
    PaymentVerdict,
    Returning,
    Verdict,
)
from lightning.log.tags import Tag
from lightning.preimages import Opened
from lightning.values import Refusal, digest

Signer = Callable[[bytes], bytes]
"""Returns the Ed25519 signature of a message by a member's identity key."""

Subject = Proposal | Fact | Lapsed | Returning | Opened | Forward
"""What a plain verdict is about."""

_SUBJECTS = {
    Proposal: "proposal",
    Fact: "fact",
    Lapsed: "lapsed",
    Opened: "opened",
    Returning: "returning",
    Forward: "forward",
}
_DOMAIN = b"assent/channel/statement\x00"


def entry_hash(group: Group, entry: Entry) -> bytes:
    """Return the hash by which acknowledgements name an entry."""
    return digest("entry", (group.bare, entry))


def state_hash(group: Group, state: State) -> bytes:
    """Return the hash by which acknowledgements name a state."""
    return _hash_of_state(certifiers(group, state).bare, _Identical(state))


def certifiers(group: Group, state: State) -> Group:
    """Return the group that certifies a state. That of a `members` step is the last of the old members."""
    return group.of_epoch(state.epoch if state.retiring is None else state.retiring)


class _Identical:
    """A cache key that equals only one for the very same object. Comparing states would cost as much as hashing."""

    def __init__(self, state: State) -> None:
        self.state = state

    def __hash__(self) -> int:
        return id(self.state)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Identical) and other.state is self.state


# A member compares each state with its certificate when that arrives, and again inside the next entry.
@lru_cache(maxsize=4)
def _hash_of_state(group: Group, key: _Identical) -> bytes:
    if key.state.rules < RULES:
        from assent_migrations import channel_log

        return channel_log.state_hash(group, key.state)
    return _hash_of_head(group, head_of(key.state))


def _hash_of_head(group: Group, head: Head) -> bytes:
    return digest("head", (group, head))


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
    check_certificate(certifiers(group, state), certificate)


def check_head(group: Group, head: Head, certificate: Certificate) -> None:
    """Raise Refusal unless `certificate` is valid and names the state with this head."""
    group, height = certifiers(group, head.shared), head.shared.height
    if (certificate.height, certificate.state_hash) != (height, _hash_of_head(group.bare, head)):
        raise Refusal(Tag.LOG_CERTIFICATE, f"the certificate is not for the state at height {height}")
    check_certificate(group, certificate)


def vouches(certificate: Certificate, channel_id: bytes) -> int:
    """Return how many members vouch for a channel's revocation in a verified certificate."""
    return len({ack.member for ack in certificate.acks if channel_id not in ack.listed})


def sign_verdict(group: Group, subject: Subject, member: int, sign: Signer) -> Verdict:
    """Return a member's approval of a proposal, or its statement of a fact."""
    return Verdict(member, sign(_verdict_message(group, subject, member)))


def check_verdict(group: Group, subject: Subject, verdict: Verdict) -> None:
    """Raise Refusal unless `verdict` is a member's valid verdict on `subject`."""
    message = _verdict_message(group, subject, verdict.member)
    if not _is_signed(group, verdict.member, message, verdict.signature):
        raise Refusal(Tag.LOG_VERDICTS, f"the verdict of member {verdict.member} is not valid")


def check_verdicts(group: Group, subject: Subject, verdicts: Sequence[Verdict]) -> None:
    """Raise Refusal unless there are w or more verdicts on `subject`, all valid and by different members."""
    _check_quorum(group, [verdict.member for verdict in verdicts], Tag.LOG_VERDICTS, "verdicts")
    for verdict in verdicts:
        check_verdict(group, subject, verdict)


def sign_payment_verdict(
    group: Group, payment: Payment, member: int, sign: Signer, beside: Sequence[int] = ()
) -> PaymentVerdict:
    """Return a member's approval of a payment, which counts only together with those of the members `beside`."""
    return PaymentVerdict(member, sign(_payment_message(group, payment, member, beside)), tuple(beside))


def check_payment_verdict(group: Group, payment: Payment, verdict: PaymentVerdict) -> None:
    """Raise Refusal unless `verdict` is a member's valid approval of `payment`."""
    message = _payment_message(group, payment, verdict.member, verdict.beside)
    if not _is_signed(group, verdict.member, message, verdict.signature):
        raise Refusal(Tag.PAYMENT_APPROVED, f"member {verdict.member}'s approval of the payment is not valid")


def check_payment_verdicts(group: Group, payment: Payment, verdicts: Sequence[PaymentVerdict]) -> None:
    """Raise Refusal unless w or more members approved `payment`, among them all that any of them demands."""
    members = [verdict.member for verdict in verdicts]
    _check_quorum(group, members, Tag.PAYMENT_APPROVED, "approvals of the payment")
    for verdict in verdicts:
        if missing := set(verdict.beside).difference(members):
            reason = f"member {verdict.member} approves the payment only together with member {min(missing)}"
            raise Refusal(Tag.PAYMENT_APPROVED, reason)
        check_payment_verdict(group, payment, verdict)


def ends_in(group: Group, proof: CertifiedEntry) -> Sequence[End]:
    """Return the results of the payments that end in an entry. Raise Refusal unless the entry is certified."""
    entry, certificate = proof.entry, proof.certificate
    # The payment may have ended before a change of members, or after one that this machine has yet to follow.
    group = next(
        (each for each in group.sharings if entry_hash(each, entry) == certificate.entry_hash), group
    )
    if (certificate.height, certificate.entry_hash) != (entry.height, entry_hash(group, entry)):
        raise Refusal(Tag.LOG_CERTIFICATE, f"the certificate is not for this entry at height {entry.height}")
    check_certificate(group, certificate)
    return [step for step in entry.steps if isinstance(step, End)]


def statement(domain: str, group: Group, *fields: object) -> bytes:
    """Return the message by which a member states these fields."""
    return _DOMAIN + digest(domain, (group.bare, *fields))


def check_statement(group: Group, member: int, message: bytes, signature: bytes, what: str) -> None:
    """Raise Refusal unless a member has signed the message of a `statement`."""
    if not _is_signed(group, member, message, signature):
        raise Refusal(Tag.LOG_VERDICTS, f"the {what} of member {member} is not valid")


def _check_quorum(group: Group, members: Sequence[int], tag: Tag, what: str) -> None:
    if len(set(members)) != len(members):
        raise Refusal(tag, f"the {what} name a member twice")
    if len(members) < group.w:
        raise Refusal(tag, f"there are {len(members)} {what}, and {group.w} are needed")


def _ack_message(group: Group, of: Certificate, member: int, head: bytes, listed: Sequence[bytes]) -> bytes:
    return statement("ack", group, of.height, of.entry_hash, of.state_hash, member, head, listed)


def _verdict_message(group: Group, subject: Subject, member: int) -> bytes:
    return statement(_SUBJECTS[type(subject)], group, subject, member)


def _payment_message(group: Group, payment: Payment, member: int, beside: Sequence[int]) -> bytes:
    return statement("payment", group, payment, member, beside)


def _is_signed(group: Group, member: int, message: bytes, signature: bytes) -> bool:
    return (
        0 <= member < group.n and len(signature) == 64 and _verify(group.members[member], message, signature)
    )


# A certificate is verified when it arrives, and again inside the next entry. So are the verdicts of a batch.
@lru_cache(maxsize=2_048)
def _verify(key: bytes, message: bytes, signature: bytes) -> bool:
    try:
        crypto_sign_open(signature + message, key)
    except (BadSignatureError, ValueError):
        return False
    return True
