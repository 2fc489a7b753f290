# tier: quick
"""Attack 7: pass off a lock under another purpose, book or number.

The members of a 2-of-3 are willing to open the secret of revoked commitment 3. The host wants another secret.
"""

import pytest
from msgspec.structs import replace
from worlds.channel_signers import CHANNEL, Members, dealt
from worlds.nested import fresh, number, scalar

from curve import SecretScalar, schnorr_verify
from frost import locks
from frost.locks import lock_point, make_lock, unlock
from lightning import book as book_rules
from lightning.book import BOOK_TAG, Lock, Purpose, check_proven, lock_label
from lightning.dealing import Book
from lightning.log.state import Signers
from lightning.values import Refusal

REVOKED = 3
TARGETS = {
    "purpose": (0, Purpose.EXIT, REVOKED),
    "book": (1, Purpose.SECRET, REVOKED),
    "number": (0, Purpose.SECRET, 511),
}


@pytest.fixture
def members():
    return Members(shares=dealt()[0])


@pytest.fixture
def books(members):
    return [Book.read(data, "regtest", members.group.key) for data in dealt()[1:]]


def opens(members, books, changed):
    """Return True if the host gets the secret of a lock that differs from the revoked one's in this way."""
    which, purpose, n = TARGETS[changed]
    group, lock = members.group, books[which].lock(purpose, n).data
    openings = {
        i: members.secrets[i].opening(group, Purpose.SECRET, books[0].header.id, Lock(REVOKED, lock))
        for i in (0, 1)
    }
    secret = unlock(2, openings, lock, lock_label(group.key, purpose, books[which].header.id, n))
    return SecretScalar.from_bytes(secret).point() == lock_point(lock)


@pytest.mark.parametrize("changed", TARGETS)
def test_no_member_opens_a_lock_under_another_label(members, books, changed):
    with pytest.raises(Refusal) as caught:
        opens(members, books, changed)
    assert caught.value.tag == BOOK_TAG


@pytest.mark.parametrize("changed", TARGETS)
def test_without_the_locks_proof_the_members_open_the_wrong_lock(members, books, changed, monkeypatch):
    monkeypatch.setattr(locks, "check_lock", lambda lock, label: None)
    assert opens(members, books, changed)


@pytest.mark.parametrize("changed", TARGETS)
def test_a_lock_under_another_label_is_not_in_the_book(members, books, changed):
    which, purpose, n = TARGETS[changed]
    target, revoked = books[which].proven(purpose, n), books[0].proven(Purpose.SECRET, REVOKED)
    for branch in (target.branch, revoked.branch):
        passed_off = replace(target, lock=Lock(REVOKED, target.lock.data), branch=branch)
        with pytest.raises(Refusal):
            check_proven(books[0].header, members.group.key, Purpose.SECRET, passed_off)


def exits_alone(members, book):
    """Return True if the host signs our commitment with an exit lock that it made itself, under the right label."""
    group, secret = members.group, scalar(number())
    label = lock_label(group.key, Purpose.EXIT, book.header.id, 0)
    named = Signers((0, 1), Lock(0, make_lock(secret, members.threshold_key.thresh_pk, label, fresh())))
    check_proven(
        book.header, group.key, Purpose.EXIT, replace(book.proven(Purpose.EXIT, 0), lock=named.exit_lock)
    )
    nonces = members.exit_nonces(named)
    session, peer_psig = members.exit_session(named, nonces)
    parts = [members.secrets[i].presign(group, CHANNEL, session, nonces, peer_psig) for i in named.ids]
    psig = session.complete(session.combine(parts, members.tweaks), secret.expose())
    return schnorr_verify(
        members.key.output_key, session.msg, members.peer.session.aggregate([psig, peer_psig])
    )


def test_a_lock_that_the_host_made_is_not_in_the_book(members, books):
    with pytest.raises(Refusal):
        exits_alone(members, books[0])


def test_without_the_merkle_branch_the_host_exits_alone(members, books, monkeypatch):
    monkeypatch.setattr(book_rules, "node_hash", lambda children: books[0].header.root)
    assert exits_alone(members, books[0])
