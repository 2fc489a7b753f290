"""Requests with tags, for the client of a `World`."""

from worlds.spends import payment

from cluster.protocol.messages.changes.tags import Tags
from cluster.protocol.messages.kinds import NO_ID, Request
from cluster.protocol.requests.subject import read_once

TAG, OTHER_TAG, TOKEN = b"t" * 16, b"o" * 16, b"k" * 16


def send(world, wallet, coin, *tags, token=None, earlier=(), by="client"):
    """Request a payment from the coin with this label, and return its view."""
    body = Request(payment(wallet, label=coin), "", NO_ID, tags=Tags(token, tags, earlier))
    client = world.seats[by].machine
    subject = read_once(wallet, body, world.seats[by].identity.public)
    request_id, step = client.ask_for(subject, world.clock(by), world.entropy())
    world.perform(by, step)
    return client.signing[request_id]


def ask(world, *args, **options):
    """Act as `send`, and wait for the end of the request."""
    view = send(world, *args, **options)
    assert world.run(lambda: not view.open)
    world.run(ms=500)
    return view


def refusals(view):
    return {node.verdict.codes for node in view.nodes.values() if node.refuses}
