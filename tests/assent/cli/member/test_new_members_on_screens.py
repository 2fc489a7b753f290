"""An approver's terminal names a member whom it has only just learnt of."""

from contextlib import nullcontext

from worlds.members import DAY_MS, MemberWorld
from worlds.nodes import OPEN
from worlds.spends import payment
from worlds.treasurers import Connection

from assent._client.approver.approver import OpenRequest
from assent._device.inbox.at_approver import ApproverInbox
from assent.cli.common.call import Call, PassphraseSource
from assent.cli.common.output import Output
from assent.cli.inbox import approver
from cluster.admin.signing.answered import Answered


def test_pending_names_a_client_that_joined_while_the_approver_was_away(monkeypatch, capsys):
    world = MemberWorld(OPEN.replace("then: approve", "then: ask"), people={"ann": ("treasurer",)})
    wallet = world.make_wallet()
    world.stop("ann")
    clerk = world.newcomer("clerk", "client")
    world.vote(world.propose_members("node0", world.edits(clerk)), "node1", "node2")
    world.wait(15 * DAY_MS)
    world.admit_client("clerk", clerk)
    view = world.request(wallet, payment(wallet))
    world.settle()
    world.restart("ann")
    connection = Connection(world, "ann")
    connection.answered, connection.replaced_by = Answered(b""), lambda spend: ()
    assert connection.person.roster.client(clerk.identity) is None

    def fetched(connection, progress):
        world.settle(6_000)
        connection.send(connection.person.look(None, world.now, world.entropy()))
        world.settle()
        request = OpenRequest.of(connection, connection.person.views[view.subject.request_id])
        return ApproverInbox([request], [], [], {}, None)

    monkeypatch.setattr(approver, "as_person", lambda *_: nullcontext(connection))
    monkeypatch.setattr(approver, "inbox_at_approver", fetched)
    approver.show(Call(Output(as_json=False), None, None, PassphraseSource()), "")
    assert "from client clerk" in capsys.readouterr().out
