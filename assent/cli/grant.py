"""`assent grant`: a yes given once for many spends, at a node that runs or stands still."""

from __future__ import annotations

import os
import time

import click

from assent._client.values import amount_sats, payee_of, until_ms
from assent.cli.asking import ask, ask_node, hex_prefix, runs
from assent.cli.call import Call, common, passphrase_options
from assent.cli.wallet_list import wallets_of
from cluster.admin.facts import grant_facts
from cluster.admin.proofs import proof_of
from cluster.admin.replies import GrantShown
from cluster.errors import ConfigError, StateError, UsageError
from cluster.judge.grants import GrantBody, Grants, Kept, sign_grant
from cluster.messages.codec import decode
from cluster.process.config import read_config
from cluster.process.party import Party, opened
from cluster.records.journal import GrantRecord, GrantRevoked, WalletRecord, read
from cluster.storage.datadir import DataDir
from cluster.wallets.charter import Charter
from policy.judging.granting import until as last_day
from policy.profile.wording import sats

__all__ = ["grant"]

_BAR = 20


@click.group()
def grant() -> None:
    """Grant a payee so much until a date: spends within it then need no further yes at this node."""


@grant.command("make")
@common
@passphrase_options
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option("--to", "payee", required=True, metavar="ADDRESS", help="Whom it is for.")
@click.option("--sum", "total", required=True, metavar="AMOUNT", help="How much in all, such as 0.01btc.")
@click.option("--until", required=True, metavar="DATE", help="Its last day, by UTC, such as 2027-01-31.")
@click.option("--payments", required=True, type=click.IntRange(1, 2**31 - 1), help="The most payments.")
@click.option(
    "--must-sign",
    default="",
    metavar="ROLE",
    help="The one node that must sign each; every node then counts the whole. Without it, each counts its part.",
)
def grant_make(
    call: Call, *, wallet: str, payee: str, total: str, until: str, payments: int, must_sign: str
) -> None:
    """Grant a payee up to so much, in so many payments, until a date. Give it at each node that is to sign."""
    datadir = call.locate()
    if read_config(datadir).role != "node":
        raise ConfigError(f"{datadir.path}: this is no node's data directory, and a grant is a node's")
    body = GrantBody(
        wallet_id=_wallet_id(_wallets(datadir), wallet),
        script=payee_of(payee, datadir.network, "--to"),
        sum_sats=amount_sats(total, "--sum"),
        until_ms=until_ms(until, "--until"),
        payments=payments,
        must_sign=must_sign,
        made_at_ms=time.time_ns() // 1_000_000,
        nonce=os.urandom(32),
    )
    call.output.talk(f"grant {sats(body.sum_sats)} to {payee}, in {payments:_} payments, until {until}")
    made = _give(call, datadir, body) if runs(datadir) else _write(call, datadir, body)
    if made.here is not None and not (made.here.sum_sats and made.here.payments):
        call.output.talk("this node's part of it rounds down to nothing: name a node with --must-sign")
    call.output.give(made, f"granted: {made.id}")


@grant.command("list")
@common
def grant_list(call: Call) -> None:
    """List the grants of this node, with what is left of each here (as a running node knows it)."""
    datadir = call.locate()
    found = _listed(datadir)
    call.output.give({"grants": found}, "\n".join(_shown(one) for one in found) or "nothing is granted here")


@grant.command("revoke")
@common
@click.argument("grant_id", metavar="ID")
def grant_revoke(call: Call, *, grant_id: str) -> None:
    """End the grant ID (at least 8 hex digits of it), at once."""
    datadir = call.locate()
    wanted = hex_prefix(grant_id, "assent grant list")
    found = [one for one in _listed(datadir) if one.id.startswith(wanted)]
    if len(found) != 1:
        what = "several grants start so: give more of it" if found else "no such grant; `assent grant list`"
        raise UsageError(f"{wanted}: {what}")
    full = found[0].id
    if runs(datadir):
        ask_node(datadir, {"do": "end-grant", "id": full})
    else:
        with opened(datadir, "node") as party:
            kept = _grants_of(party).find(bytes.fromhex(full))
            ended = GrantRevoked(time.time_ns() // 1_000_000, kept.grant.id)
            party.append_records(ended, wallet_id=kept.wallet_id)
    call.output.give({"id": full, "ended": True}, f"ended: {full}")


# At a running node.


def _give(call: Call, datadir: DataDir, body: GrantBody) -> GrantShown:
    """Sign it with the key that the passphrase opens, and hand it over with the proof of whose command it is."""
    seed = call.unlock(datadir)
    identity = seed.keys(datadir.network).identity()
    seed.wipe()
    exact, signature = sign_grant(body, identity.sign)
    challenge = ask_node(datadir, {"do": "challenge"})["challenge"]
    request = {"do": "give-grant", "grant": exact.hex(), "signature": signature.hex(), "challenge": challenge}
    return ask(datadir, proof_of(request, identity.sign), GrantShown)


def _wallets(datadir: DataDir) -> dict[str, bytes]:
    """The wallets known here, by name."""
    if runs(datadir):
        return {one.name: bytes.fromhex(one.wallet_id) for one in wallets_of(datadir)}
    with opened(datadir, "node") as party:
        return {charter.name: charter.wallet_id for charter in _charters(party).values()}


def _wallet_id(wallets: dict[str, bytes], name: str) -> bytes:
    if name in wallets:
        return wallets[name]
    if name or len(wallets) != 1:
        known = ", ".join(sorted(wallets)) or "none"
        raise ConfigError(f"--wallet: name one of the wallets here: {known}")
    return next(iter(wallets.values()))


def _listed(datadir: DataDir) -> list[GrantShown]:
    if runs(datadir):
        return ask(datadir, {"do": "grants"}, dict[str, list[GrantShown]])["grants"]
    with opened(datadir, "node") as party:
        charters = _charters(party)
        return [_bare(kept, charters, datadir) for kept in _grants_of(party).all]


def _shown(one: GrantShown) -> str:
    must = f", {one.must_sign} must sign" if one.must_sign else ""
    head = f"{one.id[:16]}  {one.wallet}: to {one.to or one.script} until {last_day(one.until_ms)}{must}"
    rows, here = [head + (" (over)" if one.expired else "")], one.here
    if here is None:
        return f"{rows[0]}\n  {sats(one.sum_sats)} in {one.payments} payments granted in all"
    part = "" if here.sum_sats == one.sum_sats else " (this node's part)"
    sums = f"{sats(here.left_sats)} of {sats(here.sum_sats)}"
    payments = f"{here.left_payments:_} of {here.payments:_} payments"
    rows.append(f"  {_bar(here.left_sats, here.sum_sats)} {sums} left{part}")
    rows.append(f"  {_bar(here.left_payments, here.payments)} {payments} left{part}")
    return "\n".join(rows)


def _bar(left: int, whole: int) -> str:
    full = left * _BAR // whole if whole else 0
    return f"[{'#' * full}{'-' * (_BAR - full)}]"


# At a node that stands still.


def _write(call: Call, datadir: DataDir, body: GrantBody) -> GrantShown:
    with opened(datadir, "node") as party:
        charters, roster = _charters(party), party.need_roster()

        def roles(wallet_id: bytes) -> tuple[str, ...]:
            members = charters[wallet_id].members if wallet_id in charters else ()
            nodes = [roster.node(member.identity) for member in members]
            return tuple(node.role for node in nodes if node is not None)

        exact, signature = sign_grant(body, party.keys(call.unlock(datadir)).identity().sign)
        now_ms = time.time_ns() // 1_000_000
        try:
            kept = _grants_of(party).check_new(exact, signature, roles, now_ms)
        except ValueError as wrong:
            raise StateError(str(wrong)) from None
        party.append_records(GrantRecord(now_ms, exact, signature), wallet_id=kept.wallet_id)
        return _bare(kept, charters, datadir)


def _grants_of(party: Party) -> Grants:
    grants = Grants(party.part.identity)
    try:
        for record in party.standing:
            if record.kind in {"grant", "grant-revoked"}:
                grants.apply(read(record), record.wallet_id)
    except ValueError as wrong:
        raise StateError(f"{party.datadir.database}: a record makes no sense ({wrong})") from None
    return grants


def _charters(party: Party) -> dict[bytes, Charter]:
    found = {}
    for record in party.standing:
        if record.kind == "wallet":
            entry = read(record)
            assert isinstance(entry, WalletRecord)
            found[record.wallet_id] = decode(entry.charter, Charter)
    return found


def _bare(kept: Kept, charters: dict[bytes, Charter], datadir: DataDir) -> GrantShown:
    name = charters[kept.wallet_id].name
    return grant_facts(kept.grant, name, datadir.network, time.time_ns() // 1_000_000)
