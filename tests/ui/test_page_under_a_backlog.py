"""What a page asks for again and again costs little, however many requests wait."""

from contextlib import closing
from types import SimpleNamespace

import pytest
from worlds.company import HEAD, TWO
from worlds.controlled import call
from worlds.members import MemberWorld
from worlds.seated_phone import SeatedPhone
from worlds.spends import STRANGER, payment

from assent._client.relayed.connection import RelayError, ServiceConnection
from assent.ui.treasurer import _Link
from cluster.admin.control.requests import ListOpen, ListPending
from cluster.features.phone.device.approver import person


def ask_for(world, wallet, count):
    psbts = (payment(wallet, script=STRANGER, label=str(number)) for number in range(count))
    return [world.request(wallet, psbt).subject.request_id.hex() for psbt in psbts]


def test_a_node_describes_the_newest_requests_and_the_one_that_is_named():
    world = MemberWorld(HEAD + "    then: ask\n")
    ids = ask_for(world, world.make_wallet(), 4)
    world.settle()
    assert [it.id for it in call(world, "node0", ListPending()).pending] == ids
    reply = call(world, "node0", ListPending(1, bytes.fromhex(ids[0])))
    assert ([it.id for it in reply.pending], set(reply.left_out)) == ([ids[0], ids[3]], set(ids[1:3]))
    reply = call(world, "node0", ListOpen(0))
    assert (reply.open, set(reply.left_out)) == ([], set(ids))


def test_an_approvers_phone_examines_only_the_request_that_a_message_is_about(monkeypatch):
    world = MemberWorld(TWO, people={"ann": ("treasurer",), "bob": ("treasurer",)})
    with closing(SeatedPhone(world, "ann", monkeypatch)) as phone:
        ids = ask_for(world, world.make_wallet(), 20)
        examined = []
        monkeypatch.setattr(person, "approvals_at_approver", lambda _, view: examined.append(view))
        phone.open()
        assert world.run(lambda: phone.asks("status")["pending"] == len(ids))
        assert len(examined) < 10 * len(ids)
        reply = phone.asks("pending", most=2)
        assert (len(reply["pending"]), len(reply["left_out"])) == (2, 18)


def test_a_treasurers_freeze_does_not_first_fetch_the_open_requests():
    link = object.__new__(_Link)
    done = []
    link._look = lambda: done.append("look")
    link._freeze = lambda request: done.append("freeze")
    link.ask({"do": "freeze", "everywhere_ms": 1}, is_proven=False)
    assert done == ["freeze"]


def test_a_node_is_asked_ever_more_rarely_for_a_relayed_answer(monkeypatch):
    pauses = []
    clock = SimpleNamespace(monotonic=lambda: sum(pauses), sleep=pauses.append)
    monkeypatch.setattr("assent._client.relayed.connection.time", clock)
    monkeypatch.setattr(ServiceConnection, "_failure", lambda _, state, host: RelayError(state))
    node = SimpleNamespace(datadir=None, wallet_call=lambda _: SimpleNamespace(state="forwarded", host=""))
    with pytest.raises(RelayError):
        ServiceConnection(node, None, None)._answer_to("")
    assert pauses == sorted(pauses)
    assert (pauses[0], pauses[-1]) == (0.03, 0.5)
