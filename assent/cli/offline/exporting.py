"""`assent offline export`: make the bundle for a device without network."""

from __future__ import annotations

import time

import click

from assent.cli.call import Call, common, passphrase_options
from assent.cli.offline import drill as drills
from assent.cli.offline import pairing_relay as table
from assent.cli.offline.relay import post
from assent.cli.offline.transfer import Giving, give, giving_options
from assent.cli.owner import hex_prefix
from cluster.errors import Misbehaviour, UsageError
from cluster.messages.kinds import NO_ID
from cluster.messages.offline import BundleAsk, BundleTold, Outcome
from cluster.offline.envelope import There, wrap
from cluster.offline.round_trip import refusing
from cluster.offline.told import names, trouble
from cluster.requests.bundles import read_bundle
from cluster.requests.confirmation_code import request_words
from cluster.requests.subject import request_number
from cluster.roster.roster import Roster


@click.command(short_help="Make the bundle for an offline device (online).")
@common
@passphrase_options
@click.argument("request", metavar="[ID]", default="")
@click.option(
    "--to", default="", metavar="NAME", help="The offline device (only needed if that is not clear)."
)
@click.option(
    "--with", "others", multiple=True, metavar="NAME", help="A further offline device that signs it too."
)
@click.option("--drill", is_flag=True, help="Let the device show that its shares sign; import checks that.")
@giving_options
def export(
    call: Call, *, request: str, to: str, others: tuple[str, ...], drill: bool, giving: Giving
) -> None:
    """Make the bundle with which an offline device signs the request ID (at least 8 hex digits of it).

    Without ID it holds all else that waits for the device: joining, the steps of a key, changes of policies.
    """
    prefix = hex_prefix(request, "assent offline export") if request else ""
    if others and not (to and prefix):
        raise UsageError("--with needs the ID of a request, and --to")
    if table.is_open(call.locate()):
        table.export(call, giving)
        return
    with post(call) as line:
        nodes = tuple(_node(name, line.roster) for name in (to, *others) if name)
        asked = BundleAsk(nodes, prefix, drills.challenge(line.datadir) if drill else None)
        told = line.ask(asked)
    give_bundle(call, giving, asked, told, line.roster)


def _node(name: str, roster: Roster) -> bytes:
    found = {node.name: node.identity for node in roster.nodes}
    if name not in found:
        raise UsageError(f"no node is called {name[:40]}; the nodes: {', '.join(found)}")
    return found[name]


def give_bundle(call: Call, giving: Giving, asked: BundleAsk, told: BundleTold, roster: Roster) -> None:
    """Say what a bundle is, and hand it over; or why there is none."""
    if told.outcome is Outcome.FINAL:
        raise UsageError("the online nodes have just signed it: no trip is needed")
    if told.bundle is None:
        raise trouble(told, roster, is_import=False)
    with refusing():
        header, bundle, _ = read_bundle(told.bundle, roster, next(iter(asked.nodes), None))
    if not header.request_id.hex().startswith(asked.request or NO_ID.hex()) or bundle.drill != asked.drill:
        raise Misbehaviour("the coordinator gave another bundle than was asked for")
    name, talk = roster.name_of(header.addressee), call.output.talk
    facts: dict[str, object] = {"state": "exported", "for": name, "good_until_ms": header.expires_at_ms}
    if asked.request:
        words, number = request_words(header.request_id), request_number(header.request_id)
        until = time.strftime("%Y-%m-%d %H:%M %Z", time.localtime(header.expires_at_ms // 1000))
        talk(f"request {header.request_id.hex()[:16]}, for {name}")
        talk(f"  take along: the match words “{words}”, the number {number}, and the payee's own address")
        talk(f"  import the answer by {until}; until then let no online node that approved restart or sleep")
        facts |= {"request_id": header.request_id.hex(), "match_words": words, "number": number}
    else:
        talk(f"for {name}; a new key waits for: {names(told, roster)}" if told.nodes else f"for {name}")
        for one in told.open:
            talk(f"  it holds no payment; for an open request: assent offline export {one.hex()[:16]}")
    talk(f"At {name}: assent offline sign")
    file = "-".join(filter(None, ("to", name, asked.request[:8]))) + ".bundle"
    call.output.give(facts | give(call, giving, wrap(There(told.bundle)), file), "")
