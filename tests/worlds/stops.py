"""A world with two coordinators, in which tests make stops and keep them from a node."""

from worlds.absences import drop
from worlds.members import MemberWorld
from worlds.policed import FRIENDS
from worlds.spends import STRANGER, payment

from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.kinds import Kind

DAY_MS = 86_400_000


def sign_stop(world):
    """Make the client sign a stop that concerns no request, and return its id."""
    turn = world.client._turn(world.now, world.entropy())
    kept = world.client.board.sign(turn, StatementKind.REVOCATION, world.entropy())
    world.perform("client", world.client._end(turn))
    return kept.id


class StopWorld(MemberWorld):
    """A 2-of-3 with a wallet, whose nodes have caught up."""

    def __init__(self, policy=FRIENDS, **more):
        super().__init__(policy, **more)
        self.wallet = self.make_wallet()
        self.settle()

    def pay(self, label="rent"):
        return self.request(self.wallet, payment(self.wallet, script=STRANGER, label=label), life_ms=DAY_MS)

    def sign_stop(self):
        return sign_stop(self)

    def spread_stop(self):
        """Sign a stop, and wait until the coordinator has it."""
        stop = self.sign_stop()
        assert self.run(lambda: self.coordinator.board.get(stop), ms=5_000)
        return stop

    def drop_board(self, sender, *addressees):
        drop(
            self,
            lambda sent: sent.kind is Kind.BOARD and sent.sender == sender and sent.addressee in addressees,
        )

    def is_behind(self, name):
        return not self.node(name).catch_up.may_ripen()

    def signers(self):
        return {name for name, spends in self.watch.signed_spends.items() if spends}
