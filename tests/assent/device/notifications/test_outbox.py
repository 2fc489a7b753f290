# tier: quick
"""Messages wait for a destination that is down, slow or hostile, in a bounded queue, and are not repeated for ever."""

from __future__ import annotations

import socket
from contextlib import closing, nullcontext

import pytest
from worlds.ports import free_port

from assent._client.deliveries import posting
from assent._client.deliveries.posting import NotConfirmed, NotDelivered, Poster
from assent._client.retrying import Retry
from assent._client.settings.service_config import Url
from assent._device.notifications.desktop import desktop_command
from assent._device.notifications.outbox import Outbox
from assent._device.notifications.state import MAX_WAITING, Announced, Message
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.settings.config import Config, write_config

MINUTE_MS = 60_000


class Destination:
    """Fails with the error that `failure` returns for a message's type."""

    def __init__(self, *types):
        self.known, self.tried, self.accepted, self.now_ms = Announced(0), [], [], 0
        self.failure = lambda kind: None
        self.troubles = []
        self._outbox = Outbox(self.troubles.append, "it", self.known, nullcontext, self._deliver)
        for kind in types:
            self.known.queue(Message(kind, {}, ""))

    def run(self, minutes):
        for _ in range(minutes):
            self.now_ms += MINUTE_MS
            while self._outbox.step(self.now_ms):
                pass

    def _deliver(self, message, now_ms):
        self.tried.append(message.type)
        if error := self.failure(message.type):
            raise error("no")
        self.accepted.append(message.type)


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch):
    monkeypatch.setattr(Retry, "is_due", True)


def test_messages_wait_in_order_for_as_long_as_the_destination_is_down():
    destination = Destination("freeze", "thaw")
    destination.failure = lambda kind: NotDelivered
    destination.run(7 * 24 * 60)
    assert (destination.known.trouble, len(destination.troubles)) == ("no", 1)
    destination.failure = lambda kind: None
    destination.run(2)
    assert (destination.accepted, destination.known.trouble) == (["freeze", "thaw"], "")


def test_a_message_that_is_never_confirmed_holds_up_no_other_and_is_sent_only_a_few_times():
    destination = Destination("odd", "freeze")
    destination.failure = lambda kind: NotConfirmed if kind == "odd" else None
    destination.run(3)
    assert destination.accepted == ["freeze"]
    destination.run(7 * 24 * 60)
    assert (destination.tried.count("odd"), destination.accepted[1:]) == (7, ["messages-dropped"])


def test_a_command_that_failed_for_hours_catches_up_once_it_works():
    destination = Destination("proposal")
    destination.failure = lambda kind: NotConfirmed
    destination.run(8 * 60)
    destination.failure = lambda kind: None
    destination.known.queue(Message("trouble-ended", {}, ""))
    destination.run(1)
    assert destination.accepted == ["trouble-ended", "proposal"]


def test_a_flood_pushes_out_only_its_own_kind_and_that_is_said():
    destination = Destination("policy-change", *["payment-delayed"] * 1_000, "freeze")
    assert len(destination.known.waiting) == MAX_WAITING
    destination.run(1)
    others = [kind for kind in destination.accepted if kind != "payment-delayed"]
    assert others == ["policy-change", "freeze", "messages-dropped"]


def test_a_clock_that_is_set_back_does_not_lengthen_a_pause():
    destination = Destination("freeze")
    destination.now_ms, destination.failure = 10**12, lambda kind: NotConfirmed
    destination.run(1)
    destination.now_ms, destination.failure = 0, lambda kind: None
    destination.run(1)
    assert destination.accepted == ["freeze"]


def test_only_a_server_that_has_had_the_message_may_have_passed_it_on(tmp_path, monkeypatch):
    monkeypatch.setattr(posting, "_TIMEOUT_S", 0.05)
    datadir = DataDir(tmp_path, "regtest")
    datadir.create()
    write_private(datadir.config_file, write_config(Config("node", "home", "regtest")))
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = silent.getsockname()[1]
        for is_tls, at, is_uncertain in (
            (False, free_port(), False),
            (True, port, False),
            (False, port, True),
        ):
            with closing(Poster(datadir, Url(is_tls, "127.0.0.1", at, "/t"))) as poster:
                with pytest.raises(NotDelivered) as caught:
                    poster.post(b"", {})
                assert isinstance(caught.value, NotConfirmed) == is_uncertain


@pytest.mark.parametrize(
    ("platform", "shown"), [("linux", r"-u &lt;a href='x'&gt;&amp;\\n"), ("darwin", r"-u <a href='x'>&\n")]
)
def test_a_desktop_shows_text_as_text(monkeypatch, platform, shown):
    monkeypatch.setattr("sys.platform", platform)
    command = desktop_command(r"-u <a href='x'>&\n", is_urgent=True)
    assert command[-1] == shown and "--" in command[:-1]
