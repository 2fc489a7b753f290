"""A company whose nodes miss an approver's rejection, and statements that her own device would not sign."""

from worlds.company import DAY_MS
from worlds.nodes import NodeWorld
from worlds.refusing import PEOPLE, READY, Office
from worlds.spends import STRANGER, sweep
from worlds.values import replace

from cluster.protocol.board.rejections import payee_hash
from cluster.protocol.messages.changes.board import NEVER, NoBody, Statement, StatementKind
from cluster.protocol.messages.changes.rejections import Rejected
from cluster.protocol.messages.codec import MessageSigner, encode
from cluster.protocol.records.table import read
from cluster.signer.node.owner_commands import ClockConfirmed

QUORUM = ("node1", "node2")


def signed_by(world, name, kind, subject, body, **fields):
    identity, now_ms = world.seats[name].identity, world.now.wall_ms
    until_ms = NEVER if kind is StatementKind.RELEASE else now_ms + 7 * DAY_MS
    about = world.roster.cluster_id, bytes(32), identity.public, kind, subject
    statement = Statement(*about, encode(body), now_ms, until_ms, (), world.entropy()[:16])
    return MessageSigner(identity, about[0], bytes(16)).sign_statement(replace(statement, **fields))


def rejection(world, name, subject, payees=(STRANGER,), **fields):
    """Return a rejection of a request, which lists `payees`."""
    payments = tuple((payee_hash(payee), 1) for payee in payees)
    body = Rejected(subject.spend_id, subject.psbt_id, world.now.wall_ms, payments)
    fields = {"wallet_id": subject.wallet.wallet_id} | fields
    return signed_by(world, name, StatementKind.REJECTION, subject.request_id, body, **fields)


def release(world, name, subject, *ids):
    about = {"wallet_id": subject.wallet.wallet_id, "after": ids}
    return signed_by(world, name, StatementKind.RELEASE, subject.psbt_id, NoBody(), **about)


def hand(world, name, *statements):
    """Give a node statements, as a coordinator would."""
    node = world.node(name)
    step = node.visited(lambda turn: node.board.take(statements, turn), world.clock(name), world.entropy())
    world.perform(name, step)


class Firm(Office):
    def __init__(self, policy=READY):
        self.world = NodeWorld(policy, people=PEOPLE)
        self.wallet = self.world.make_wallet()
        self.copies = {name: list(seat.disk) for name, seat in self.world.seats.items()}

    def stop(self, *names):
        for name in names:
            self.world.stop(name)

    def start(self, *names, is_restored=False):
        for name in names:
            if is_restored:
                self.world.seats[name].disk = list(self.copies[name])
            self.world.restart(name)
            if name in self.world.node_names:
                self.world.answer(name, ClockConfirmed())
        self.world.run(ms=8_000)

    def missed(self, *paid, **terms):
        """Have ann refuse a payment while a quorum is off."""
        self.stop(*QUORUM)
        return self.refused(*paid, **terms)

    def come_back(self, after_ms=DAY_MS):
        self.forget(after_ms)
        self.stop("node0")
        self.start(*QUORUM)

    def forget(self, after_ms=DAY_MS):
        """Withdraw the open requests, and wait until the coordinator no longer relays their replies."""
        world = self.world
        if ids := [job.request_id for job in world.coordinator.signing.jobs.open()]:
            step = world.client.close_requests(self.wallet.wallet_id, ids, world.now, world.entropy())
            world.perform("client", step)
        world.run(ms=1_000)
        self.later(after_ms)

    def needs_ann(self, *paid, coins="b"):
        view = self.pay(*paid, coins=coins)
        if self.approve(view, "bob", "tom"):
            return False
        assert self.approve(view, "ann")
        return True

    def sweep(self, script, note):
        world, psbt = self.world, sweep(self.wallet, script)
        request_id, step = world.client.request(self.wallet, psbt, note, world.now, world.entropy())
        world.perform("client", step)
        return world.client.signing[request_id]

    def kept(self, name):
        """Return the rejections that a node has applied."""
        return [read(record).signed for record in self.world.seats[name].disk if record.kind == "rejection"]

    def replay(self, *statements):
        for name in QUORUM:
            hand(self.world, name, *statements)

    def lose_kinds(self, *kinds):
        self.world.hook = lambda envelope: [] if envelope.kind in kinds else [envelope]
