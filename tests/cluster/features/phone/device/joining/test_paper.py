"""When a phone shows its seed phrase, and how it checks the owner's copy."""

from asyncio import run

import pytest
from worlds.pairings import raises_code
from worlds.phone_owner import READY, SocketWorld

from cluster.errors import StateError, WrongPassphrase
from cluster.features.phone.device.joining.pairing import KEY_USED
from cluster.features.phone.device.phone import Phone

SECRET = b"f" * 32


class Owner:
    def __init__(self):
        self.world = SocketWorld()
        self.words = run(self.reopen().create(SECRET, b"passkey", "phone", "node"))["words"]

    def reopen(self):
        self.phone = Phone(self.world, self.world.records, self.world.things, READY)
        return self.phone

    def from_an_earlier_release(self, *, is_used=True):
        del self.world.things["paper"]
        self.world.things[KEY_USED] = b"1" if is_used else b""
        self.reopen()

    def asked(self):
        return run(self.phone.paper_positions())["positions"]

    def right(self):
        return [self.words[position - 1] for position in self.asked()]

    def types(self, words, secret=SECRET):
        return run(self.phone.check_paper(words, secret))

    def sees_no_words(self):
        with raises_code(StateError, "key-exists"):
            run(self.phone.words(SECRET))


@pytest.fixture
def owner():
    return Owner()


def test_a_phrase_that_passed_the_check_is_never_shown_again(owner):
    assert owner.phone.state()["paper"] == "skipped"
    first, _, third = owner.right()
    assert owner.types([first, "wröng\ud800", third]) == {"is_right": False, "wrong": [owner.asked()[1]]}
    assert not owner.types([])["is_right"] and not owner.types([first])["is_right"]
    run(owner.phone.dismiss_paper())
    assert owner.reopen().state()["paper"] == "skipped"
    assert owner.types([f" {word.upper()} " for word in owner.right()])["is_right"]
    assert owner.reopen().state()["paper"] == "written"
    owner.sees_no_words()


def test_other_words_are_asked_for_each_time_that_the_phrase_was_shown(owner):
    seen = set()
    for _ in range(200):
        before = owner.asked()
        run(owner.phone.words(SECRET))
        assert len(set(owner.asked())) == 3 and not set(before) & set(owner.asked())
        seen.update(before)
    assert seen == set(range(1, 25))


def test_an_earlier_phone_only_checks_and_does_not_say_which_word_is_wrong(owner):
    owner.from_an_earlier_release()
    assert owner.phone.state()["paper"] == "unknown"
    owner.sees_no_words()
    asked = owner.asked()
    assert owner.types([*owner.right()[:2], "x"]) == {"is_right": False, "wrong": []}
    assert owner.asked() == asked
    with pytest.raises(WrongPassphrase):
        owner.types(owner.right(), b"g" * 32)
    run(owner.phone.dismiss_paper())
    assert owner.reopen().state()["paper"] == "dismissed"
    owner.sees_no_words()
    assert owner.types(owner.right())["is_right"] and owner.phone.state()["paper"] == "written"


def test_an_earlier_phone_that_was_interrupted_before_joining_shows_its_phrase(owner):
    owner.from_an_earlier_release(is_used=False)
    assert run(owner.phone.words(SECRET))["words"] == owner.words
    assert owner.phone.state()["paper"] == "skipped"
