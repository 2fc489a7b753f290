"""`assent offline import`: hand in an offline device's answer; finish the payment, or give the next bundle."""

from __future__ import annotations

import time

import click

from assent.cli.call import Call, common, passphrase_options
from assent.cli.offline import drill
from assent.cli.offline import pairing_relay as table
from assent.cli.offline.exporting import give_bundle
from assent.cli.offline.relay import Post, post
from assent.cli.offline.transfer import Giving, Taking, giving_options, take, taking_options
from cluster.errors import NoQuorum, Refused, UsageError, Waiting
from cluster.messages.kinds import KeygenFault, Kind, SignedMessage
from cluster.messages.offline import BundleAsk, Outcome
from cluster.offline.envelope import Back, ParticipantEnvelope, unwrap
from cluster.offline.round_trip import refusing
from cluster.offline.told import names, trouble
from cluster.requests.bundles import read_answer

OTHERS_S = 15.0
"""So long the online nodes have for their own part of a key, before the owner is told to come again."""

_OF_A_KEY = frozenset({Kind.KEYGEN_CONSENT, Kind.KEYGEN_MESSAGE2, Kind.RECOVERY_ACK, Kind.KEYGEN_FAULT})


@click.command("import", short_help="Take its answer, and finish the payment (online).")
@common
@passphrase_options
@taking_options
@giving_options
def take_answer(call: Call, *, taking: Taking, giving: Giving) -> None:
    """Take an offline device's answer from SOURCE (a file, pictures, or pasted text), and finish the payment.

    While a device joins or a key is made, it gives the next bundle. The same answer again does no harm.
    """
    match unwrap(take(call, taking)):
        case Back(answer=answer):
            _answer(call, giving, answer)
        case ParticipantEnvelope(said=said):
            node = table.hand_in(call, giving, said)
            if node is not None:
                with post(call) as line:
                    _next_step(call, giving, line, node)
        case _:
            raise UsageError(
                "this bundle is on its way to the offline device: give it to `assent offline sign` there"
            )


def _answer(call: Call, giving: Giving, signed: SignedMessage) -> None:
    with post(call) as line:
        with refusing("answer"):
            header, answer, messages = read_answer(signed, line.roster)
        name = line.roster.name_of(header.sender)
        drilled = drill.check(call, line, header.sender, answer.drilled) if answer.drilled else {}
        told = line.ask(BundleAsk(answer=signed))
        if told.outcome is Outcome.TAKEN and any(one.header.kind in _OF_A_KEY for one in messages):
            faults = [one.body.code for one in messages if isinstance(one.body, KeygenFault)]
            if faults and not told.nodes:
                raise Refused(f"{name} made no key ({faults[-1]}): propose the wallet anew")
            _next_step(call, giving, line, header.sender)
            return
    if told.outcome is Outcome.FINAL:
        from assent.cli.offline.broadcast import finish

        finish(call, header, told.transaction)
    elif told.outcome is Outcome.TAKEN:
        call.output.give({"state": "taken", "from": name, "drill": drilled}, f"the answer of {name} is taken")
    else:
        raise trouble(told, line.roster, is_import=True)
    if not all(drilled.values()):
        raise NoQuorum(
            f"{name} is not shown to sign, or this is no answer to the last drill that was exported here"
        )


def _next_step(call: Call, giving: Giving, line: Post, node: bytes) -> None:
    """The bundle with which a key goes on, once it is this node's turn or the wallet is finished."""
    asked, end = BundleAsk((node,)), time.monotonic() + OTHERS_S
    while (told := line.ask(asked)).nodes and node not in told.nodes:
        if time.monotonic() > end:
            then = f"assent offline export --to {line.roster.name_of(node)}"
            raise Waiting(f"the answer is taken; the key waits for: {names(told, line.roster)}. Then: {then}")
        time.sleep(0.3)
    give_bundle(call, giving, asked, told, line.roster)
