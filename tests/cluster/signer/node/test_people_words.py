"""The approvers' replies that a node keeps do not depend on the order in which a coordinator relays them."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st
from worlds.world import TestIdentity

from cluster.protocol.messages.codec import Message, MessageSigner, open_inner
from cluster.protocol.messages.kinds import ApproverReply, Kind
from cluster.signer.node.requests.people_replies import MAX_REPLIES, PeopleReplies

ANN, BOB = TestIdentity("ann"), TestIdentity("bob")
SPENDS = (b"\x01" * 32, b"\x02" * 32)
PSBT_ID = b"\x05" * 32
UNTIL_MS = 1_000

Word = tuple[int, int, int, bool]


def message(word: Word) -> Message:
    """Return an approver's signed reply about a spend."""
    person, spend, said_at_ms, yes = word
    message_signer = MessageSigner((ANN, BOB)[person], b"\x03" * 32, b"boot" * 4)
    body = ApproverReply(SPENDS[spend], yes, said_at_ms)
    signed = message_signer.send(Kind.PERSON_SAYS, b"\x04" * 32, body, expires_at_ms=said_at_ms + 500)
    return open_inner(signed, Kind.PERSON_SAYS)


def kept(words: list[Word]) -> PeopleReplies:
    """Return a node's state after it received these replies in order."""
    memory = PeopleReplies()
    for word in words:
        said = message(word)
        if memory.is_newer(said):
            memory.keep(said, word[2], UNTIL_MS, 0, PSBT_ID)
    return memory


WORDS = st.lists(
    st.tuples(st.integers(0, 1), st.integers(0, 1), st.integers(1, 40), st.booleans()), max_size=25
)


@given(st.data())
def test_only_the_newest_of_each_person_counts_in_whatever_order_they_come(data: st.DataObject) -> None:
    words = [(*word[:3], True) for word in data.draw(WORDS)]
    memory = kept(data.draw(st.permutations(words + words)))
    for index, spend in enumerate(SPENDS):
        newest = {(ANN, BOB)[who].public: at for who, about, at, _ in sorted(words) if about == index}
        found = memory.of(spend, PSBT_ID, 0, begun=False, freezes=0)
        assert {word.identity: word.at_ms for word in found} == newest


def test_only_a_later_approval_ends_a_rejection_from_before_the_board() -> None:
    for said_at_ms in (4, 5, 6):
        memory = kept([(0, 0, 5, False), (0, 0, said_at_ms, True)])
        assert bool(memory.refused) is (said_at_ms <= 5)


@given(st.data(), st.integers(0, 600))
def test_approvals_expire_and_rejections_do_not(data: st.DataObject, wall_ms: int) -> None:
    memory = kept(data.draw(WORDS))
    for spend in SPENDS:
        early, late = (memory.of(spend, PSBT_ID, at, begun=False, freezes=0) for at in (0, wall_ms))
        assert set(late) <= set(early)
        assert {word for word in early if not word.yes} <= set(late)
        assert memory.of(spend, PSBT_ID, wall_ms, begun=True, freezes=0) == early


def test_an_approval_ends_with_its_message_or_its_request() -> None:
    for said_at_ms, until_ms in ((100, 600), (900, UNTIL_MS)):
        memory = kept([(0, 0, said_at_ms, True)])
        assert memory.of(SPENDS[0], PSBT_ID, until_ms, begun=False, freezes=0)
        assert not memory.of(SPENDS[0], PSBT_ID, until_ms + 1, begun=False, freezes=0)


def test_a_full_memory_takes_no_more_approvals() -> None:
    memory = kept([(0, 0, at, True) for at in range(1, MAX_REPLIES + 1)])
    assert not memory.is_newer(message((0, 0, 999, True)))
