"""The audit passes over the kinds of message that an earlier release's transcript has, and that no longer exist."""

from msgspec import msgpack
from worlds.audited_worlds import audit_of
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import STRANGER, payment

from cluster.protocol.machine.step import Outgoing
from cluster.protocol.messages.codec import SIGNATURE_DOMAIN

REMOVED = (45, 46, 53, 54, 55, 75, 117, 143)
"""The kinds that carried what is now on the board."""


def say_removed_kinds(seat):
    """Add a validly signed message of each removed kind to what a party has sent."""
    last = seat.said[-1]
    (version, _, *others), _ = msgpack.decode(last.letter)
    for kind in REMOVED:
        letter = msgpack.encode([[version, kind, *others], [[]]])
        seat.said.append(Outgoing(last.addressee, letter, seat.identity.sign(SIGNATURE_DOMAIN + letter)))


def test_messages_of_removed_kinds_change_nothing_in_the_report():
    world = PolicedWorld(FRIENDS)
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet, script=STRANGER))
    assert world.run(lambda: view.final is not None)
    before = audit_of(world)
    for name in ("coord", *world.node_names):
        say_removed_kinds(world.seats[name])
    assert before.findings == ()
    assert audit_of(world) == before
