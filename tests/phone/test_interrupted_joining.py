"""The page when its owner closes it while joining, or opens another link while it waits."""

import pytest
from handset.standin import MEMBER, Server, Worker
from handset.viewer import MAKE_PASSKEY

from cluster.errors import PeerError

WORDS = [f"word{number}" for number in range(1, 25)]
PAIRING = {"network": "regtest", "names": ["home"], "wanted": 3, "host": "home"}
OFFER = {"network": "regtest", "host": "home", "offer": {"name": "phone", "roles": [], "kind": "node"}}
WAITING = {
    "admitted": False,
    "id": "ab" * 32,
    "lines": ["add node phone"],
    "edits": [{"does": "add", "name": "phone", "kind": "node", "roles": []}],
    "words": WORDS[:12],
    "is_proposed": True,
}


def refuse(**_):
    raise PeerError("the invitation has ended")


@pytest.fixture
def joining(browser):
    """The page of a phone that has no key yet, its worker, the worker's state, and the page's URL."""
    state = {**MEMBER, "stage": "new", "name": ""}

    def create(**said):
        state.update(stage="joining", unused=True, name=said["name"], passkey=said["passkey"])
        return {"words": WORDS}

    acts = {"state": lambda: state, "create": create, "words": lambda **_: {"words": WORDS}}
    worker = Worker(None, {**acts, "sit": refuse, "admit": refuse, "admitted": lambda: WAITING})
    server = Server(worker)
    phone = browser.phone(server.url)
    phone.sees("Set up this phone")
    yield phone, worker, state, server.url
    phone.close()
    server.shutdown()


@pytest.mark.parametrize("look", [PAIRING, OFFER])
def test_the_seed_phrase_is_shown_until_it_is_written_down_or_skipped(joining, look):
    phone, worker, _, url = joining
    worker.acts["look"] = lambda **_: look
    for button in ("Create a passkey", "Continue"):
        phone.go(f"{url}#j=first")
        phone.press(button)
        phone.reads("word24")
    phone.press("Do this later")
    phone.press("Continue without paper")
    phone.reads("The invitation has ended")
    phone.go(f"{url}#j=first")
    phone.press("Continue")
    phone.reads("The invitation has ended")

    worker.acts["kept"] = lambda **_: {"name": "lost"}
    phone.go(f"{url}#r=home:443/{'0' * 32}")
    phone.sees("Restore “lost”")
    phone.reads("This replaces the key")


def test_a_waiting_phone_loses_its_place_to_no_link_without_a_warning(joining, looked):
    phone, worker, state, url = joining
    state.update(stage="joining", admission=True, name="phone", passkey=phone.run(MAKE_PASSKEY))
    for name, look in (("offer", OFFER), ("pairing", PAIRING)):
        worker.acts["look"] = lambda look=look, **_: look
        phone.go(f"{url}#j=second")
        phone.reads("already waits to join as “phone”")
        looked(phone, f"waiting-{name}")
        assert phone.text.index("Keep waiting") < phone.text.index(
            "Continue" if look is OFFER else "Stop waiting"
        )
        phone.press("Keep waiting")
        phone.sees("Waiting for the others' approval")
    assert "never have been proposed" not in phone.text

    worker.acts["move"] = lambda link, secret: state.update(door=link) or {}
    phone.go(f"{url}#d=attic:443")
    phone.press("Use this address")
    phone.sees("Waiting for the others' approval")
    assert state["door"] == "#d=attic:443"

    worker.acts.update(look=refuse, admitted=lambda: {**WAITING, "is_proposed": False})
    phone.go(f"{url}#j=ended")
    phone.reads("was not used")
    phone.reads("The invitation has ended")
    phone.reads("may never have been proposed")
    looked(phone, "waiting-interrupted")

    worker.acts.update(
        {"look": lambda **_: PAIRING, "give-up": lambda secret: state.update(admission=False) or {}}
    )
    phone.go(f"{url}#j=second")
    phone.press("Stop waiting")
    phone.sees("Continue setting up")


def test_a_phone_whose_change_has_been_made_is_not_offered_to_stop_waiting(joining):
    phone, worker, state, url = joining
    state.update(stage="joining", admission=True, name="phone", passkey=phone.run(MAKE_PASSKEY))
    worker.acts["look"] = lambda **_: PAIRING
    worker.acts["admitted"] = lambda: state.update(stage="member", admission=False) or {"admitted": True}
    worker.acts["live"] = lambda **_: {"needs_secret": True}
    phone.go(f"{url}#j=second")
    phone.at("locked")
