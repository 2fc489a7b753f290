"""The successor of a cluster's only client sees what its predecessor had signed, so it does not pay twice."""

from types import SimpleNamespace

from worlds.members import MemberWorld
from worlds.paper_money import POLICY
from worlds.spends import payment

from assent._client.requests.activity import fetch_activity
from assent.events import ignore


class Line:
    """A client's connection inside a simulated cluster."""

    def __init__(self, world, seat):
        self.client, self._world, self._seat = world.seats[seat].machine, world, seat

    def __enter__(self):
        return self

    def __exit__(self, *_):
        return None

    def send(self, step):
        self._world.perform(self._seat, step)

    def wait(self, until, timeout_s):
        return self._world.run(until, ms=round(timeout_s * 1000))


def test_the_successor_sees_a_payment_that_was_signed_for_its_predecessor(monkeypatch):
    world = MemberWorld(POLICY)
    wallet = world.make_wallet()
    monkeypatch.setattr("assent._client.requests.activity.system_clock", lambda: world.now)
    paid = world.request(wallet, payment(wallet))
    assert world.run(lambda: paid.final is not None, ms=10_000)
    world.settle()
    world.stop("client")
    heir = world.newcomer("heir", "client", name="client", replaces="client")
    world.vote(world.propose_members("node0", world.edits(heir)), "node1")
    world.admit("heir", heir)

    roster = world.roster_store("heir").roster
    party = SimpleNamespace(need_roster=lambda: roster)
    session = SimpleNamespace(party=party, line=lambda: Line(world, "heir"), progress=ignore)
    assert len(roster.clients) == 1
    [listed] = fetch_activity(session, wallet).requests
    assert listed.subject.request_id == paid.subject.request_id
    assert listed.transaction is not None
