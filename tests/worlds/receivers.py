"""A cluster with a channel, a savings wallet and a receiver, and a value of every type that a thief could send."""

from contextlib import contextmanager
from unittest.mock import patch

from msgspec import inspect
from msgspec.structs import replace
from worlds.channel_changes import Changing
from worlds.channel_members import HOST
from worlds.forwarding import send_terms

from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import digest


def for_wallet(member, charter, name=None):
    """Return a viewer as a receiver of the wallet with this charter."""
    return replace(member, receives_for=(name or charter.name, digest(encode(charter))))


class Shop(Changing):
    """The receiver is `web`, the plain viewer `till`, and the owner's client `client`."""

    @classmethod
    def opened(cls):
        shop = cls()
        shop.savings = shop.make_wallet(1)
        send_terms(shop.accept())
        shop.add(shop.receiver("web"), shop.newcomer("till", "viewer"))
        return shop

    def receiver(self, seat, charter=None, called=None, **fields):
        return for_wallet(
            self.newcomer(seat, "viewer", **fields), charter or self.wallet.first_charter, called
        )

    def add(self, *members, removed=()):
        """Change the members without any delay, and wait until the channel works again."""
        proposal_id = self.propose_members("node0", self.edits(*members, removed=removed))
        self.vote(proposal_id, "node1", "node2")
        assert self.run(lambda: self.roster_store(HOST).linked(proposal_id))
        self.wait(lambda: self.hosted().parts.log.is_working)
        self.hosted().parts.context.own_key = self.node_key  # as the host's process does
        self.run(ms=5_000)

    @contextmanager
    def acting_as(self, seat):
        """Sign the client's requests with another member's key."""
        self.stop("client")
        identity = self.seats[seat].identity
        with patch.object(self.seats["client"], "identity", identity), patch.dict(self._senders, clear=True):
            yield


def example_of(kind):
    """Return a small valid value of a type that msgspec can decode."""
    return _example(inspect.type_info(kind))


def _example(kind):
    match kind:
        case inspect.Metadata():
            return _example(kind.type)
        case inspect.StructType():
            return kind.cls(**{it.name: _example(it.type) for it in kind.fields if it.required})
        case inspect.UnionType():
            return _example(kind.types[0])
        case inspect.TupleType():
            return tuple(map(_example, kind.item_types))
        case inspect.VarTupleType():
            return (_example(kind.item_type),) * (kind.min_length or 0)
        case inspect.BytesType():
            return b"\2" * (kind.min_length or 0)
        case inspect.StrType():
            return "a" * (kind.min_length or 0)
        case inspect.IntType():
            return kind.ge or (0 if kind.gt is None else kind.gt + 1)
        case inspect.EnumType():
            return next(iter(kind.cls))
        case inspect.LiteralType():
            return kind.values[0]
    return {inspect.BoolType: False, inspect.NoneType: None, inspect.DictType: {}}[type(kind)]
