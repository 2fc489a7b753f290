# tier: quick
"""The service's threads start at once on input, and slow down when input brings no work."""

import math
import socket
import time
from functools import partial
from types import SimpleNamespace
from unittest import mock

import pytest
import zmq
from worlds.waiting import eventually

from assent.service.driving import Pacer
from assent.service.requests import OpenRequests, _Link


def pauses(work, *, changes=True, descriptor=3, is_eager=True):
    watch = SimpleNamespace(descriptor=descriptor, wait=mock.Mock(return_value=changes))
    pacer = Pacer(watch, is_eager=is_eager)
    for had_work in work:
        pacer.wait(math.inf, had_work=had_work)
    return [round(1000 * call.args[0]) for call in watch.wait.call_args_list]


def test_changes_that_bring_no_work_double_the_pause_until_one_does():
    assert pauses([*[False] * 9, True]) == [2, 4, 8, 16, 32, 64, 128, 250, 250, 2]
    assert pauses([False] * 3, changes=False) == [2, 2, 2]


@pytest.mark.parametrize("case", [{"is_eager": False}, {"descriptor": None, "changes": False}])
def test_a_channel_wallet_or_a_system_without_inotify_keeps_the_long_pauses(case):
    assert pauses([True, False, False], **case) == [100, 250, 250]


def test_the_connections_thread_handles_input_and_tasks_and_outlives_an_error():
    events, received = [], []
    requests = OpenRequests(events.append, None, None)
    requests.start()
    broken = mock.Mock(await_work=mock.Mock(side_effect=zmq.ZMQError(zmq.ENOTSOCK)))
    requests._call(lambda: setattr(requests, "_link", broken))
    eventually(lambda: events)
    assert broken.disconnect.called and not requests.is_connected

    ours, theirs = socket.socketpair()
    with ours, theirs:
        link = mock.Mock(is_obsolete=lambda: False, poll=lambda: received.append(ours.recv(16)))
        link._check_at = link._announce_at = math.inf
        link._connection = SimpleNamespace(pollables=lambda: [ours.fileno()], due_at=time.monotonic() + 3_600)
        link.await_work = partial(_Link.await_work, link)
        requests._call(lambda: setattr(requests, "_link", link))
        theirs.send(b"signed")
        eventually(lambda: received == [b"signed"])
        requests._call(requests._disconnect)
    assert len(events) == 1
