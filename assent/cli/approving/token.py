"""`assent token`: create, list and revoke the tokens of the HTTP API, and apps' connections."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence

import click
from msgspec import structs

from assent._client.parsing.values import duration_s
from assent._client.payment_state.rules.model import Status
from assent._client.tokens.connections import AppLimits, create_connection
from assent._client.tokens.receipts import NodeReceipts
from assent._client.tokens.revocation import Revocation, TokenPayment, revoke_and_withdraw
from assent._client.tokens.tokens import (
    MAX_QUEUED,
    MAX_UNSIGNED,
    StoredToken,
    TokenOrder,
    check_token_order,
    create_token,
    parse_scopes,
)
from assent._client.tokens.use import TokenInfo, list_tokens, token_info
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.client import as_client, client_datadir, terminal_keys
from assent.cli.common.output import foreign
from assent.cli.money.table import table
from assent.events import Level
from cluster.admin.confirmations import confirmations_text
from cluster.admin.dates import local_date
from cluster.errors import UsageError
from cluster.process.party import Party
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.records.client.tokens import Scope
from cluster.protocol.wallets.backup_paper import qr_text
from policy.profile.wording import sats

__all__ = ["token"]

_MOST_WITHDRAWN_SHOWN = 20

_THIEF_CAN = {
    Scope.READ: "read the balance, the coins and every payment",
    Scope.RECEIVE: "take receiving addresses and label them",
    Scope.PAY: (
        "take whatever the nodes' policies sign without an approval, and burn fees; "
        "`assent policy who-can`, given each node's policy file, shows how much"
    ),
    Scope.METRICS: "read the metrics, which include the balance",
}
_APP_CAN = {
    Scope.READ: "read the channels' balance, and its own payments and invoices",
    Scope.RECEIVE: "create invoices",
    Scope.PAY: "spend {0.daily_sats:,} sat in 24 hours with fees, each fee up to {0.max_fee_sats:,} sat",
}


@click.group()
def token() -> None:
    """Manage the tokens with which programs and apps use the wallet service."""


@token.command("create")
@common
@passphrase_options
@click.argument("name")
@click.option(
    "--scope",
    "scopes",
    multiple=True,
    metavar="SCOPE",
    help=f"What the token may do: {', '.join(Scope)}. Repeat the option, or separate scopes with commas.",
)
@click.option(
    "--nwc",
    is_flag=True,
    help="Print a Nostr Wallet Connect link for one channel wallet instead (default scopes: read,receive).",
)
@click.option(
    "--daily", metavar="AMOUNT", help="With --nwc: the most that it spends in 24 hours (default: 10,000 sat)."
)
@click.option(
    "--max-fee",
    metavar="AMOUNT",
    help="With --nwc: lower each payment's usual fee cap (1 %, and at least 5 sat) to this.",
)
@click.option("--wallet", metavar="NAME", help="Limit the token to this wallet (default: all wallets).")
@click.option(
    "--max-unsigned",
    type=int,
    default=MAX_UNSIGNED,
    show_default=True,
    metavar="N",
    help="How many of its payments may wait for a signature at once.",
)
@click.option(
    "--max-queued",
    type=int,
    default=MAX_QUEUED,
    show_default=True,
    metavar="N",
    help="How many of its payments may wait to be drafted.",
)
@click.option(
    "--max-unpaid",
    type=int,
    metavar="N",
    help="How many unpaid addresses it may take after the wallet's last paid one (default: 3/4 of the gap limit).",
)
@click.option(
    "--expires", metavar="DURATION", help="How long it is valid, such as 90d (default: until revoked)."
)
def token_create(
    call: Call,
    *,
    name: str,
    scopes: tuple[str, ...],
    nwc: bool,
    daily: str | None,
    max_fee: str | None,
    wallet: str | None,
    max_unsigned: int,
    max_queued: int,
    max_unpaid: int | None,
    expires: str | None,
) -> None:
    """Create a token and print it, only this once.

    This needs the passphrase, even in an unlocked terminal. No scope includes another.

    \b
    Examples:
      TOKEN=$(assent token create shop --scope read,receive)
      assent token create payouts --scope read --scope pay --max-unsigned 20 --expires 90d
      assent token create lnbits --nwc --scope read,receive,pay --daily 50,000sat
    """
    if not scopes and not nwc:
        raise click.MissingParameter(
            ctx=click.get_current_context(), param_hint="'--scope'", param_type="option"
        )
    allowed, limits = parse_scopes(scopes or ["read,receive"]), _limits(daily, max_fee, nwc=nwc)
    life_s = None if expires is None else duration_s(expires, "--expires")
    order = TokenOrder(name, allowed, wallet, max_unsigned, max_queued, max_unpaid, life_s)
    if nwc:
        _connect(call, order, limits)
        return

    def check(party: Party) -> None:
        check_token_order(party, order)

    with as_client(call, reads=True, before_unlock=check) as client:
        new = create_token(client.party, client.keys, order)
    info = token_info(StoredToken(new.record), client.book)
    call.output.talk("\n".join(_advice(info)))
    call.output.give({**structs.asdict(info), "token": new.text}, new.text)


@token.command("list")
@common
def token_list(call: Call) -> None:
    """List this client's tokens, including revoked ones. Their secrets are not stored."""
    tokens = list_tokens(client_datadir(call))
    for trouble in {info.renewal_trouble for info in tokens if info.renewal_trouble}:
        call.output.talk(trouble, Level.WARNING)
    call.output.give({"tokens": tokens}, _table(tokens) if tokens else "no tokens; see `assent token create`")


@token.command("revoke")
@common
@passphrase_options
@click.argument("name", metavar="NAME|ID")
def token_revoke(call: Call, *, name: str) -> None:
    """Revoke a token at once, and withdraw its unsigned payments.

    This needs neither the passphrase nor the network, and can be repeated. The first 8 digits of an id are enough.
    With a state store, it then waits for that, which takes the running wallet service or the passphrase.
    The nodes are told too, so that the revocation outlasts a restore of this client. That takes the service, an
    unlocked terminal or a passphrase option, or else waits for the next payment.
    """

    def unlock(party: Party) -> ConnectionKeys | None:
        return terminal_keys(party) if call.passphrase.asks else party.keys(call.unlock(party.datadir))

    revocation = revoke_and_withdraw(call.output.report, client_datadir(call), name, unlock)
    facts = structs.asdict(revocation)
    facts = {**structs.asdict(facts.pop("token")), **facts}
    call.output.give(facts, call.output.amounts("\n".join(_revocation_lines(revocation))))


def _revocation_lines(revocation: Revocation) -> Iterator[str]:
    info, withdrawn, signed = revocation.token, revocation.withdrawn, revocation.signed
    yield f"The token {info.name} ({info.id[:8]}) {'is' if revocation.is_new else 'was already'} revoked."
    if withdrawn:
        yield f"Withdrawn: {len(withdrawn):,}"
        yield from map(_payment_line, withdrawn[:_MOST_WITHDRAWN_SHOWN])
    if len(withdrawn) > _MOST_WITHDRAWN_SHOWN:
        yield f"  and {len(withdrawn) - _MOST_WITHDRAWN_SHOWN:,} more, which --json lists"
    if (exposed := sum(payment.can_be_mined for payment in withdrawn)) and info.is_nwc:
        yield f"{exposed:,} of these can still be paid; see `assent payments --wallet {info.wallet}`."
    elif exposed:
        yield (
            f"{exposed:,} of these can still be mined if the nodes had signed; "
            "`assent cancel ID --on-chain` prevents that."
        )
    if signed:
        yield f"Signed, and not confirmed at the last sync: {len(signed):,}"
        yield from map(_payment_line, signed)
        yield "These still stand. To stop one before it is mined, run `assent cancel ID --wallet WALLET`."
    if Scope.PAY in info.scopes and not withdrawn and not signed:
        yield "It has no unconfirmed payments."
    if revocation.nodes is not None:
        yield from _receipt_lines(revocation.nodes)


def _receipt_lines(nodes: NodeReceipts) -> Iterator[str]:
    yield confirmations_text("The revocation", nodes.confirmed, nodes.unconfirmed) + "."
    if not nodes.is_signed:
        yield "A restore of this client would undo this, until the wallet service or the next payment tells the nodes."


def _payment_line(payment: TokenPayment) -> str:
    what = f"a batch of {payment.members:,}" if payment.members else f"key {foreign(payment.key or '')}"
    status = (
        "can still be mined"
        if payment.status is Status.WITHDRAWN and payment.can_be_mined
        else payment.status
    )
    return f"  {payment.id[:12]}  {sats(payment.sats)} from {payment.wallet}, {what}: {status}"


def _limits(daily: str | None, max_fee: str | None, *, nwc: bool) -> AppLimits:
    if not nwc and (daily, max_fee) != (None, None):
        raise UsageError("only a connection has --daily and --max-fee; add --nwc", code="invalid-token-limit")
    is_free = (max_fee or "").replace(" ", "") in ("0", "0sat")
    return AppLimits(
        None if daily is None else amount_sats(daily, "--daily"),
        None if max_fee is None else 0 if is_free else amount_sats(max_fee, "--max-fee"),
    )


def _connect(call: Call, order: TokenOrder, limits: AppLimits) -> None:
    from assent._client.channels.apps import check_app
    from assent._device.settings.service_settings import (
        PUBLIC_STOPPED,
        RESTART_ADVICE,
        START_ADVICE,
        is_public_stopped,
        needs_restart,
    )

    def check(party: Party) -> None:
        check_app(party, order, limits)

    with as_client(call, reads=True, before_unlock=check) as client:
        order, relay_url = check_app(client.party, order, limits)
        new = create_connection(client.party, client.keys, order, limits, relay_url)
    info = token_info(StoredToken(new.record), client.book)
    facts = {**structs.asdict(info), "left_today_sats": info.daily_sats, "qr": qr_text(new.text)}
    if sys.stderr.isatty() and not call.output.as_json:  # the code holds the secret, so keep it out of logs
        call.output.talk(facts["qr"])
    call.output.talk("\n".join(_advice(info)))
    call.output.give({**facts, "token": new.text, "link": new.text}, new.text)
    if is_public_stopped(client.party.datadir):
        call.output.talk(f"{PUBLIC_STOPPED}; {START_ADVICE}", Level.WARNING)
    elif needs_restart(client.party.datadir):
        call.output.talk(f"the wallet service still has its old settings; {RESTART_ADVICE}", Level.WARNING)


def _advice(info: TokenInfo) -> Iterator[str]:
    wallets = f"the wallet {info.wallet}" if info.wallet else "all wallets"
    yield f"Created the token {info.name} ({info.id[:8]}) for {wallets}. It cannot be shown again."
    yield "Whoever has it and can reach the wallet service can"
    yield from (
        f"  - {(_APP_CAN if info.is_nwc else _THIEF_CAN)[scope].format(info)}" for scope in info.scopes
    )
    if info.expires_ms is not None:
        yield f"It expires at {local_date(info.expires_ms)}; give the program a new token before then."
    yield f"If it leaks, run `assent token revoke {info.name}`."


def _table(tokens: Sequence[TokenInfo]) -> str:
    heading = ("NAME", "ID", "SCOPES", "WALLET", "CREATED", "STATUS")
    return table(*zip(heading, *map(_row, tokens), strict=True))


def _row(info: TokenInfo) -> tuple[str, ...]:
    status = "valid"
    if info.revoked_ms is not None:
        status = f"revoked {local_date(info.revoked_ms)}"
    elif info.expires_ms is not None:
        status = f"{'expired' if info.is_expired else 'valid until'} {local_date(info.expires_ms)}"
    if info.left_today_sats is not None:
        status += f"; {info.left_today_sats:,} of {info.daily_sats:,} sat left today"
    return (
        info.name,
        info.id[:8],
        ("nwc:" if info.is_nwc else "") + ",".join(info.scopes),
        info.wallet or "(all)",
        local_date(info.created_ms),
        status,
    )
