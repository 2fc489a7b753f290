"""The message codec: canonical encoding, signatures, size limits and error codes."""

from __future__ import annotations

import re
from pathlib import Path

import msgspec
import pytest
from msgspec import structs
from worlds.damage import altered
from worlds.world import TestIdentity, World

from cluster.protocol.messages.changes.tags import MAX_EARLIER, MAX_TAGS, EarlierRequest, Tags
from cluster.protocol.messages.codec import (
    SIGNATURE_DOMAIN,
    BadMessage,
    MessageSigner,
    MessageVerifier,
    decode,
    encode,
    header_of,
    open_inner,
    open_message,
    stored_message,
    verify_signature,
)
from cluster.protocol.messages.kinds import (
    KINDS,
    MAX_CODES,
    MAX_FINAL_BYTES,
    MAX_INPUTS,
    MAX_MESSAGE_BYTES,
    MAX_NODES,
    MAX_NOTE_CHARS,
    MAX_PSBT_BYTES,
    NO_ID,
    Decision,
    DryRunRelay,
    DryRunReply,
    Final,
    Gone,
    HeldFinal,
    Kind,
    NodeStatus,
    Nonces,
    Order,
    OrderEntry,
    PartialSignatures,
    Propose,
    Request,
    SignedMessage,
    Status,
    Verdict,
)
from cluster.protocol.messages.spending import signing
from cluster.protocol.messages.spending.swaps import PAGE, SwapsAsk, SwapsRelay, SwapsReply
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.charter import Charter, CharterMember
from policy.judging import tags as policy_tags
from taproot import REFUSALS

ALICE, BOB = TestIdentity("alice"), TestIdentity("bob")
CLUSTER = b"\x05" * 32

POLICY_TAGS = re.findall(
    r'"(policy-[a-z-]+)"', "".join(map(Path.read_text, Path(policy_tags.__file__).parent.rglob("*.py")))
)
_TIME, _FEW = signing.MAX_TOLD_SECONDS, signing.MAX_TOLD_COUNT
LARGEST_FACTS = {
    "signer_wait": signing.SignerWait(_TIME, _TIME),
    "report": signing.Report(
        tallies=(signing.RoleCount("r" * 31, _FEW, _FEW),) * signing.MAX_TOLD_PEOPLE,
        people=("p" * 31,) * signing.MAX_TOLD_PEOPLE,
        delay_ends_s=_TIME,
        approval_lasts_s=_TIME,
        repeat_of=bytes(4),
        refusals=(signing.PayeeRefused(_FEW, _FEW, _TIME, 10**16, bytes(8)),) * signing.MAX_TOLD_REFUSALS,
        removal=signing.PayeeRemoved(_FEW, _FEW, _TIME, bytes(8)),
        suspended=(bytes(4),) * signing.MAX_TOLD_SUSPENDED,
        used_up=(True, _TIME, _TIME),
        remaining=signing.Remaining(_FEW, tuple(range(16)), True, True, _TIME),
    ),
}


def message_signer(cluster: bytes = CLUSTER, boot: bytes = b"boot" * 4) -> MessageSigner:
    return MessageSigner(ALICE, cluster, boot)


def gone(code: str = "x") -> SignedMessage:
    return message_signer().send(Kind.GONE, BOB.public, Gone(code), expires_at_ms=10)


def resealed(tree: object, identity: TestIdentity = ALICE) -> SignedMessage:
    message = tree if isinstance(tree, bytes) else msgspec.msgpack.encode(tree)
    return SignedMessage(message, identity.sign(SIGNATURE_DOMAIN + message))


def code_of(signed: SignedMessage, sender: bytes = ALICE.public) -> str:
    with pytest.raises(BadMessage) as caught:
        open_message(signed.letter, signed.signature, sender)
    return caught.value.code


def test_a_message_comes_back_as_it_was() -> None:
    signed = gone("nonces-gone")
    message = open_message(signed.letter, signed.signature, ALICE.public)
    assert message.body == Gone("nonces-gone")
    assert message.signed == signed
    assert (message.header.sender, message.header.addressee) == (ALICE.public, BOB.public)


def test_what_is_wrong_has_a_code() -> None:
    signed = gone()
    header, body = msgspec.msgpack.decode(signed.letter)
    assert code_of(SignedMessage(signed.letter, bytes(64))) == "letter-signature"
    assert code_of(signed, BOB.public) == "letter-signature"
    assert code_of(resealed([header, body], BOB), BOB.public) == "letter-sender"
    assert code_of(resealed([[2, *header[1:]], body])) == "letter-version"
    assert code_of(resealed([header, body, 1])) == "letter-form"
    assert code_of(resealed([header[:-1], body])) == "letter-form"
    assert code_of(resealed([header, [*body, 1]])) == "letter-form"
    assert code_of(resealed([[1, 99, *header[2:]], body])) == "letter-form"
    assert code_of(resealed([header, ["x" * 65]])) == "letter-form"
    assert code_of(resealed([[1, 9, *header[2:]], ["x" * 8000]])) == "letter-oversize"
    assert code_of(resealed(bytes(2_000_000))) == "letter-oversize"


@pytest.mark.parametrize("value", [True, 1.0, "1", b"1", None, -1, 2**64 - 1, 2**53 + 1])
def test_a_number_is_a_number(value: object) -> None:
    header, body = msgspec.msgpack.decode(gone().letter)
    assert code_of(resealed([[*header[:9], value, header[10]], body])) == "letter-form"


@pytest.mark.parametrize("code", ["", "UPPER", "new\nline", "trailing\n", "a b", "\u202e", "é", "x" * 65])
def test_a_code_is_a_code(code: str) -> None:
    header, _ = msgspec.msgpack.decode(gone().letter)
    assert code_of(resealed([header, [code]])) == "letter-form"


def test_only_the_shortest_encoding_is_read() -> None:
    message = gone().letter
    assert message[:4] == b"\x92\x9b\x01\x09"
    for longer in (
        b"\x92\x9b\xcc\x01\x09" + message[4:],  # 1 in two bytes
        b"\x92\x9b\x01\xcd\x00\x09" + message[4:],
        b"\xdc\x00\x02" + message[1:],  # the array's length in two bytes
        message.replace(b"\xc4\x20" + CLUSTER, b"\xc5\x00\x20" + CLUSTER),
        message[:-2] + b"\xd9\x01x",
        message + b"\x00",
        message[:-1],
    ):
        assert code_of(resealed(longer)) == "letter-form"


def test_text_that_is_no_text() -> None:
    message = gone("xx").letter
    assert code_of(resealed(message.replace(b"\xa2xx", b"\xa2\xff\xff"))) == "letter-form"
    assert code_of(resealed(message.replace(b"\xa2xx", b"\xa2\xed\xa0"))) == "letter-form"


def test_the_signature_covers_a_domain_and_every_byte() -> None:
    signed = gone()
    assert not verify_signature(ALICE.public, signed.letter, ALICE.sign(signed.letter))
    for at in range(0, len(signed.letter), 7):
        changed = bytearray(signed.letter)
        changed[at] ^= 1
        assert not verify_signature(ALICE.public, bytes(changed), signed.signature)
    for public, signature in ((b"", signed.signature), (bytes(32), bytes(64)), (ALICE.public, b"")):
        assert not verify_signature(public, signed.letter, signature)


def test_a_message_inside_another_must_be_of_its_kind_and_signed() -> None:
    signed = gone()
    assert open_inner(signed, Kind.GONE).body == Gone("x")
    with pytest.raises(BadMessage, match="letter-kind"):
        open_inner(signed, Kind.BUSY)
    with pytest.raises(BadMessage, match="letter-signature"):
        open_inner(SignedMessage(signed.letter, bytes(64)), Kind.GONE)
    with pytest.raises(BadMessage, match="letter-oversize"):
        open_inner(SignedMessage(bytes(5000), bytes(64)), Kind.GONE)


def test_a_message_over_its_cap_is_not_sent() -> None:
    with pytest.raises(ValueError, match="exceeds its limit"):
        message_signer().send(Kind.GONE, BOB.public, Gone("x" * 5000), expires_at_ms=10)


def test_an_ear_hears_each_message_once_and_only_its_own() -> None:
    verifier, speaker = MessageVerifier.of(CLUSTER, BOB.public), message_signer()

    def said(to: bytes = BOB.public, by: MessageSigner = speaker) -> SignedMessage:
        return by.send(Kind.GONE, to, Gone("x"), expires_at_ms=10)

    def receive(signed: SignedMessage, wall_ms: int = 10) -> str:
        try:
            verifier.check(open_message(signed.letter, signed.signature, ALICE.public).header, wall_ms)
        except BadMessage as bad:
            return bad.code
        return "heard"

    first, second = said(), said()
    assert receive(second) == "heard"
    assert receive(second) == "letter-repeated"
    assert receive(first) == "letter-repeated"
    assert receive(said(), 11) == "letter-expired"
    assert receive(said(ALICE.public)) == "letter-addressee"
    assert receive(said(by=message_signer(NO_ID))) == "letter-cluster"
    for i in range(100):
        assert receive(said(by=message_signer(boot=bytes([i]) * 16))) == "heard"
    assert sum(len(boots) for boots in verifier._last_sequence.values()) <= MessageVerifier.MAX_BOOTS


def test_the_largest_honest_messages_are_below_their_caps() -> None:
    """Sealing raises above the size limit, and a machine must never raise, so every honest message must fit."""
    me = message_signer()

    def send(kind: Kind, body: object) -> SignedMessage:
        return me.send(kind, BOB.public, body, expires_at_ms=2**53)  # type: ignore[arg-type]

    intent = SignedMessage(bytes(KINDS[Kind.INTENT].cap), bytes(64))
    tags = Tags(bytes(16), (bytes(16),) * MAX_TAGS, (NO_ID,) * MAX_EARLIER)
    request = send(
        Kind.REQUEST, Request(bytes(MAX_PSBT_BYTES), "\U0001f4b0" * MAX_NOTE_CHARS, NO_ID, intent, "", tags)
    )
    send(Kind.PROPOSE, Propose(request))
    verdict = send(
        Kind.VERDICT,
        Verdict(
            Decision.REFUSE,
            ("x" * 64,) * MAX_CODES,
            NO_ID,
            NO_ID,
            2**31 - 1,
            2**53,
            NO_ID,
            2**31 - 1,
            ("y" * 31,) * 16,
            (("z" * 31,) * 8,) * 4,
            (("p" * 31, (NO_ID,) * 4),) * 4,
            2**53,
        ),
    )
    longest = tuple(
        sorted(set(POLICY_TAGS), key=len)[-MAX_CODES:]
    )  # only a judgement by the policy has a report
    send(Kind.VERDICT, structs.replace(stored_message(verdict).body, codes=longest, **LARGEST_FACTS))
    # The coordinator refuses a request whose signing order would be larger.
    for inputs, signers in ((250, 40), (MAX_INPUTS, 8)):
        nonces = send(Kind.NONCES, Nonces((bytes(66),) * inputs, 2**53))
        send(Kind.ORDER, Order((OrderEntry(verdict, nonces),) * signers))
    send(Kind.PARTIAL_SIGNATURES, PartialSignatures((bytes(64),) * MAX_INPUTS, NO_ID))
    send(Kind.HELD_FINAL, HeldFinal(((bytes(64),) * 16,) * 250, (0,) * MAX_NODES))
    trial = send(
        Kind.TRIAL, Request(bytes(MAX_PSBT_BYTES), "\U0001f4b0" * MAX_NOTE_CHARS, NO_ID, None, "x" * 31)
    )
    send(Kind.SWAPS_ASK, SwapsAsk(NO_ID, 60_000))
    send(
        Kind.SWAPS_RELAY, SwapsRelay(send(Kind.SWAPS_SAID, SwapsReply(NO_ID, 60_000, (bytes(7_200),) * PAGE)))
    )
    send(Kind.EARLIER_REQUEST, EarlierRequest(request))
    send(Kind.TRIAL_RELAY, DryRunRelay(trial))
    send(Kind.TRIAL_SAID, DryRunReply(NO_ID, Decision.REFUSE, ("x" * 64,) * MAX_CODES, again=False))
    send(Kind.STATUS, Status("x" * 64, ("x" * 64,) * 64, (NodeStatus(NO_ID, "x" * 64, verdict),) * MAX_NODES))
    send(Kind.FINAL, Final(((bytes(64),),) * MAX_INPUTS, (0,) * MAX_NODES, bytes(MAX_FINAL_BYTES)))


def test_refusals_of_the_bitcoin_side_are_codes() -> None:
    """An invalid code would make an unreadable record, and the node would never start again."""
    for code in REFUSALS:
        assert decode(encode(Gone(code)), Gone).code == code


@pytest.mark.parametrize("kind", [Roster, Charter, CharterMember])
def test_decode_knows_one_encoding(kind: type[msgspec.Struct]) -> None:
    world = World()
    value = {Roster: world.roster, Charter: world.charter(), CharterMember: world.charter().members[0]}[kind]
    exact = encode(value)
    assert decode(exact, kind) == value
    for wrong in (b"", exact + b"\x00", exact[:-1], b"\xc1", b"\x91" * 100_000, b"\xdd\xff\xff\xff\xff"):
        with pytest.raises(ValueError, match=kind.__name__):
            decode(wrong, kind)


def test_every_kind_has_a_rule() -> None:
    assert set(KINDS) == set(Kind)
    for rule in KINDS.values():
        assert rule.senders <= {"node", "coordinator", "client", "person", "viewer", "receiver"}
        assert rule.body.__doc__
        assert rule.durable
        assert rule.repeat


@pytest.mark.parametrize("size", [100, 5000])
def test_a_check_that_is_remembered_is_of_exactly_these_bytes(size: int) -> None:
    identity = TestIdentity("n")
    message = bytes(size)
    signature = identity.sign(SIGNATURE_DOMAIN + message)
    for _ in range(2):
        assert verify_signature(identity.public, message, signature)
        assert not verify_signature(identity.public, message[:-1] + b"\1", signature)
        assert not verify_signature(identity.public, message, altered(signature, -1))
        assert not verify_signature(TestIdentity("m").public, message, signature)
        assert verify_signature(identity.public, message, signature)


def test_the_start_of_a_signed_message_cannot_be_moved_into_its_signature() -> None:
    start, end = SIGNATURE_DOMAIN + b"do not ", b"pay"
    signature = ALICE.sign(start + SIGNATURE_DOMAIN + end)
    assert verify_signature(ALICE.public, b"do not " + SIGNATURE_DOMAIN + end, signature)
    assert not verify_signature(ALICE.public, end, signature + start)


def test_a_key_with_a_further_byte_verifies_nothing() -> None:
    signed = gone()
    assert not verify_signature(ALICE.public + b"\0", signed.letter, signed.signature)


def test_the_header_of_an_oversized_message_is_not_parsed() -> None:
    with pytest.raises(BadMessage) as refused:
        header_of(gone().letter.ljust(MAX_MESSAGE_BYTES + 1, b"\0"))
    assert refused.value.code == "letter-oversize"


def test_a_body_that_is_not_canonically_encoded_is_refused() -> None:
    signed = MessageSigner(ALICE, CLUSTER, bytes(16)).send(Kind.GONE, BOB.public, Gone("zz"), expires_at_ms=1)
    padded = signed.letter.replace(b"\xa2zz", b"\xd9\x02zz")
    with pytest.raises(BadMessage, match="not canonically encoded"):
        open_message(padded, ALICE.sign(SIGNATURE_DOMAIN + padded), ALICE.public)
