"""`assent psbt`: what a PSBT says, and the two trips of one that a participant who is not a node signs."""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path

import click

from assent._client.backups import export_backup
from assent._client.derivations import placed
from assent._client.records import book_of, wallet_of
from assent._client.session import ClientSession, requests_for
from assent._client.signing_events import CoordinatorNotNotified
from assent.cli.call import NETWORKS, Call, common, passphrase_options
from assent.cli.client import as_client
from assent.cli.psbt_files import PsbtFile, need_free
from cluster.devices.asked import Asked
from cluster.devices.client_views import SigningView
from cluster.devices.replaced import signed_before
from cluster.errors import NoQuorum, PeerError, Refused, UsageError
from cluster.messages.kinds import Cosigned
from cluster.process.config import read_config
from cluster.process.device_connection import now
from cluster.process.party import opened
from cluster.records.journal import FinalRecord
from cluster.requests.bad_request import BadRequest
from cluster.requests.cosign_psbt import answer_in, joined_in, prepared, script_parts
from cluster.requests.subject import Signed, ended
from cluster.roster.roster import Roster
from cluster.storage.datadir import DataDir
from cluster.wallets.backup import read_backup
from cluster.wallets.charter_summary import participant_names
from cluster.wallets.routes import Route
from cluster.wallets.scheme import Blame
from cluster.wallets.wallet import Wallet
from policy.profile.spend_words import Earlier, Unusual, odd_fee, refund_line, swap_lines
from taproot import (
    FinalTransaction,
    Network,
    PsbtFacts,
    PsbtRefused,
    Spend,
    finish,
    inspect_psbt,
    read_spend,
    signing_tasks,
    strip,
)
from taproot.spend import Swap

__all__ = ["psbt"]

_TELL_S = 10


@click.group()
def psbt() -> None:
    """Show a PSBT, and exchange it with participants that are no nodes."""


@psbt.command()
@common
@click.argument("file", type=click.Path(path_type=Path))
@click.option(
    "--wallet", default="", help="Whose coins and change are named (only needed if there are several)."
)
def show(call: Call, *, file: Path, wallet: str) -> None:
    """Show what FILE would do, and who has given what so far. This proves nothing: nodes read for themselves."""
    data, datadir = PsbtFile.read(file).psbt, call.locate_if_any("client")
    known: list[Wallet] = []
    replaces = tuple[Earlier, ...]()
    if datadir is None and call.network is None:
        call.output.talk(
            "there is no wallet here: addresses are written as on mainnet, unless --network says"
        )
    network = Network(call.network or (NETWORKS[-1] if datadir is None else datadir.network))
    try:
        if datadir is not None and read_config(datadir).role == "client":
            with opened(datadir, "client") as party:
                book = book_of(party)
                wanted = (wallet_of(book, wallet),) if wallet else book.wallets.values()
                known = [one.wallet for one in wanted if one.wallet is not None]
                facts = _inspected(data, network, known)
                txids = {bytes.fromhex(one.outpoint[:64])[::-1] for one in facts.inputs}
                replaces = signed_before(requests_for(party, book, txids), facts)
        else:
            facts = _inspected(data, network, known)
    except PsbtRefused as refused:
        raise UsageError(f"{file}: {refused}") from None
    fee = "" if facts.fee_sats is None else odd_fee(facts.fee_sats, facts.sent_sats, facts.vsize)
    unusual = Unusual(network, facts.locks, fee, replaces)
    call.output.give({**_facts(facts), **unusual.facts()}, "\n".join([*_lines(facts), *unusual.lines()]))


def _inspected(data: bytes, network: Network, known: Iterable[Wallet]) -> PsbtFacts:
    """What the PSBT says, in the eyes of the wallet whose coins it spends; without one, in nobody's."""
    facts = inspect_psbt(data, network)
    for one in known:
        if not any(coin.path for coin in facts.inputs):
            facts = inspect_psbt(
                data, network, one.public, next_receive=one.next_receive, next_change=one.next_change
            )
    return facts


@psbt.command()
@common
@click.argument("file", type=click.Path(path_type=Path))
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option("--leaf", default="", help="The recovery leaf by which to spend (default: the ordinary way).")
@click.option(
    "--with", "signers", default="", help="Who signs together, with commas (default: the first quorum)."
)
@click.option("--out", type=click.Path(path_type=Path), help="Where to write it.")
def export(call: Call, *, file: Path, wallet: str, leaf: str, signers: str, out: Path | None) -> None:
    """Write FILE with all that a participant who is no node needs: to add its nonce, or to sign its leaf.

    Nonces and signatures that stand in FILE are left out, so that a stale round is never continued.
    """
    brought = PsbtFile.read(file)
    found, roster = _kept(call.locate("client"), wallet)
    route, everyone = _route(found, leaf), participant_names(found.charter, roster)
    quorum = _quorum(found, route, everyone, signers)
    try:
        clean = placed(call.output.report, found, strip(brought.psbt))
        filled = prepared(clean, found, _spend(clean, found, route), route, quorum)
    except PsbtRefused as refused:
        raise UsageError(f"{file}: {refused}") from None
    names = [everyone[i] for i in sorted(quorum)]
    target = out or brought.beside("export")
    brought.write(target, filled)
    call.output.give(
        {"psbt": str(target), "wallet": found.charter.name, "leaf": leaf, "signers": names},
        f"{target}: for {', '.join(names)}",
    )


@psbt.command("import")
@common
@passphrase_options
@click.argument("file", type=click.Path(path_type=Path))
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option(
    "--leaf", default="", help="The recovery leaf by which it is spent (default: the ordinary way)."
)
@click.option("--out", type=click.Path(path_type=Path), help="Where to write the finished PSBT.")
@click.option("--tx", is_flag=True, help="Print the finished transaction as hex; a PSBT only with --out.")
def import_(call: Call, *, file: Path, wallet: str, leaf: str, out: Path | None, tx: bool) -> None:
    """Take FILE back from whoever signs last, finish the transaction, verify it, and tell the nodes.

    A PSBT with nonces only is not for this command: `assent sign` takes it.
    """
    brought = PsbtFile.read(file)
    data, target = brought.psbt, out or (None if tx else brought.beside("signed"))
    need_free(target)
    try:
        found, final = _imported(call, wallet, leaf, data)
    except PsbtRefused as refused:
        raise UsageError(f"{file}: {refused}") from None
    if target is not None:
        brought.write(target, final.psbt)
    call.output.give(
        {
            "wallet": found.charter.name,
            "state": "final",
            "txid": final.txid_hex,
            "transaction": final.tx.hex(),
            "psbt": None if target is None else str(target),
        },
        final.tx.hex() if tx else str(target),
    )


def _kept(datadir: DataDir, name: str) -> tuple[Wallet, Roster]:
    """A wallet that a client has, or a running node, and the roster."""
    if read_config(datadir).role == "client":
        with opened(datadir, "client") as party:
            found = wallet_of(book_of(party), name).wallet
            assert found is not None  # wallet_of gives finished ones only
            return found, party.need_roster()
    backup, found = read_backup(export_backup(datadir, name).content)
    return found, backup.read_roster()


def _imported(call: Call, name: str, leaf: str, data: bytes) -> tuple[Wallet, FinalTransaction]:
    """The finished transaction; at a client the nodes are told of it, if it asked them."""
    datadir = call.locate("client")
    if read_config(datadir).role != "client":
        found, roster = _kept(datadir, name)
        route = _route(found, leaf)
        return found, _finished(
            found, roster, route, _spend(placed(call.output.report, found, strip(data)), found, route), data
        )
    with as_client(call, pays=True) as client:
        kept = wallet_of(client.book, name).wallet
        assert kept is not None  # wallet_of gives finished ones only
        route = _route(kept, leaf)
        spend = _spend(placed(call.output.report, kept, strip(data)), kept, route)
        asked = [
            one
            for one in client.asked_before(spend)
            if one.parts
            and one.subject.spend.unsigned_tx == spend.unsigned_tx
            and one.subject.route.name == route.name
        ]
        if asked:
            return kept, _cosigned(client, asked, data)
        return kept, _finished(kept, client.party.need_roster(), route, spend, data)


def _route(wallet: Wallet, leaf: str) -> Route:
    route = wallet.routes.get(leaf)
    if route is None:
        known = ", ".join(name for name in wallet.routes if name) or "none"
        raise UsageError(f"--leaf: the wallet has no leaf {leaf}; leaves: {known}")
    return route


def _quorum(wallet: Wallet, route: Route, names: tuple[str, ...], wanted: str) -> frozenset[int]:
    quorums = route.quorums or (frozenset(range(wallet.charter.t)),)
    if not wanted:
        outside = [quorum for quorum in quorums if quorum - route.nodes]
        return (outside or list(quorums))[0]
    chosen = [name.strip() for name in wanted.split(",")]
    unknown = [name for name in chosen if name not in names]
    if unknown:
        raise UsageError(f"--with: {unknown[0]} is no participant ({', '.join(names)})")
    quorum = frozenset(names.index(name) for name in chosen)
    if not route.admits(quorum):
        known = "; ".join(", ".join(names[i] for i in sorted(one)) for one in quorums)
        raise UsageError(f"--with: {', '.join(chosen)} cannot sign this together; who can: {known}")
    return quorum


def _spend(psbt: bytes, wallet: Wallet, route: Route) -> Spend:
    return read_spend(
        psbt,
        wallet.public,
        next_receive=wallet.next_receive,
        next_change=wallet.next_change,
        leaf=route.leaf,
    )


def _finished(wallet: Wallet, roster: Roster, route: Route, spend: Spend, data: bytes) -> FinalTransaction:
    """The finished transaction from the PSBT alone: the nodes' request is not known here, or none had a part in it."""
    if not route.approvals and not route.group.gives_nonces:
        tasks = signing_tasks(strip(data), spend, wallet.public, route.leaf)
        given = {part.participant: part.psigs for part in script_parts(route, wallet, spend, tasks, data)}
        if len(given) < route.least:
            raise NoQuorum(f"{len(given)} of {route.least} signatures of that leaf are in the PSBT")
        chosen = dict(sorted(given.items())[: route.least])
        return finish(strip(data), spend, tasks, route.group.aggregate((), chosen, tasks))
    try:
        joined = joined_in(wallet, spend, route, data)
    except Blame as blame:
        raise Refused(f"not finished: {_blamed(wallet, roster, blame)}") from None
    if joined is None:
        raise UsageError(
            "no node has signed this yet, or whoever signs last has not: give the PSBT with the nonces to "
            "`assent sign` first, and what that writes to them"
        )
    return finish(strip(data), spend, *joined)


def _blamed(wallet: Wallet, roster: Roster, blame: Blame) -> str:
    names = participant_names(wallet.charter, roster)
    return f"the signature of {', '.join(names[i] for i in blame.culprits)} is not valid for it"


def _cosigned(client: ClientSession, asked: list[Asked], data: bytes) -> FinalTransaction:
    """Finish the newest of these requests that the PSBT fits, remember it, and tell the coordinator."""
    why = "nobody who signs last has signed it yet"
    for one in reversed(asked):
        try:
            said = answer_in(one.subject, one.parts, data)
            signed = ended(one.subject, one.parts, said)
            final = one.subject.finish(signed)
        except Blame as blame:
            why = _blamed(one.subject.wallet, client.party.need_roster(), blame)
            continue
        except BadRequest as bad:
            why = str(bad) if bad.code != "cosign-parts" else why
            continue
        _store(client, one, signed, final)
        _tell(client, one, said)
        return final
    raise Refused(f"not finished: {why}")


def _store(client: ClientSession, asked: Asked, signed: Signed, final: FinalTransaction) -> None:
    subject = asked.subject
    kept = FinalRecord(
        now().wall_ms, subject.request_id, signed.signatures, signed.signers, final.tx, *subject.next_indexes
    )
    client.party.append_records(kept, wallet_id=subject.wallet.wallet_id)
    client.book.apply(kept, subject.wallet.wallet_id)
    asked.apply(kept)


def _tell(client: ClientSession, asked: Asked, said: Cosigned) -> None:
    """Hand the last parts in, so that the nodes close the request; the transaction is finished in any case."""
    try:
        with client.line() as line:
            view = SigningView(asked, state="cosigning", parts=asked.parts)
            line.client.signing[asked.subject.request_id] = view
            line.send(line.client.cosign(asked.subject.request_id, said, now(), os.urandom(32)))
            told = line.wait(lambda: view.final is not None, _TELL_S)
    except PeerError:
        told = False
    if not told:
        client.progress(CoordinatorNotNotified())


# What `show` says.


def _facts(facts: PsbtFacts) -> dict[str, object]:
    return {
        "stage": facts.stage,
        "psbt_version": facts.version,
        "txid": facts.txid_hex,
        "locktime": facts.locktime,
        "fee_sats": facts.fee_sats,
        "inputs": [
            {
                "coin": one.outpoint,
                "amount_sats": one.amount_sats,
                "address": one.address,
                "path": None if one.path is None else str(one.path),
                "sequence": one.sequence,
                "leaves": one.leaves,
                "nonces": one.nonces,
                "partial_signatures": one.partial_signatures,
                "script_signatures": one.script_signatures,
                "key_signature": one.key_signature,
                "final": one.final,
                **_swap_facts("refund", one.refund),
            }
            for one in facts.inputs
        ],
        "outputs": [
            {
                "amount_sats": one.amount_sats,
                "address": one.address,
                "script": one.script.hex(),
                **_swap_facts("swap", one.swap),
                **({"unproven": one.unproven.code} if one.unproven else {}),
                "path": None if one.path is None else str(one.path),
            }
            for one in facts.outputs
        ],
    }


def _swap_facts(key: str, swap: Swap | None) -> dict[str, object]:
    if swap is None:
        return {}
    return {
        key: {
            "payee": f"node:{swap.invoice.payee.hex()}",
            "invoice": swap.invoice.text,
            "refund_height": swap.timeout,
        }
    }


def _lines(facts: PsbtFacts) -> list[str]:
    lines = [f"{facts.stage}; version {facts.version}, transaction {facts.txid_hex}"]
    for i, one in enumerate(facts.inputs):
        whose = "not known here" if one.path is None else f"ours at {one.path}"
        counts = (
            (one.leaves, "leaf offered"),
            (one.nonces, "nonces"),
            (one.partial_signatures, "partial signatures"),
            (one.script_signatures, "leaf signatures"),
        )
        given = [f"{count} {what}" for count, what in counts if count]
        given += ["final"] if one.final else ["signed"] if one.key_signature else []
        amount = "unknown amount" if one.amount_sats is None else f"{one.amount_sats:_}sat"
        lines.append(f"input {i}: {amount}, {whose}; {', '.join(given) or 'nothing given'}")
        lines.append(f"  coin {one.outpoint}")
        lines += [f"  {refund_line(one.amount_sats or 0, one.refund)}"] if one.refund else []
    for i, out in enumerate(facts.outputs):
        whose = "" if out.path is None else f" (ours at {out.path})"
        lines.append(f"output {i}: {out.amount_sats:_}sat to {out.address or out.script.hex()[:64]}{whose}")
        lines += [f"  pays node:{out.swap.invoice.payee.hex()}"] if out.swap else []
        lines += swap_lines(out.amount_sats, out.swap, out.unproven)
    lines.append("fee unknown" if facts.fee_sats is None else f"fee {facts.fee_sats:_}sat")
    return lines
