"""`assent service configure`: check or change the settings of the wallet service."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, nullcontext

import click

from assent._client.datadir.records import wallets_of_client
from assent._client.keeping import uses_store
from assent._device.settings.service_settings import (
    PUBLIC_STOPPED,
    RESTART_ADVICE,
    START_ADVICE,
    Receiver,
    ServiceSettings,
    configure_service,
    is_public_stopped,
)
from assent.cli.common.call import Call, common, passphrase_options
from assent.events import Level
from chain.connector import join_address
from cluster.errors import ClusterError, ConfigError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from policy.profile.wording import duration

__all__ = ["configure"]


@click.command()
@common
@passphrase_options
@click.option(
    "--http",
    is_flag=False,
    flag_value="",
    metavar="[ADDRESS]",
    help="Turn on the HTTP API, at this port or IP:PORT (default: 127.0.0.1:8733).",
)
@click.option("--public", metavar="URL", help="Turn on the public listener, behind a proxy at this URL.")
@click.option(
    "--price", metavar="AMOUNT", help="Sell passes for the pages under /paid at this price, like 500sat."
)
@click.option("--address", metavar="NAME", help="Add the Lightning address NAME@ your domain, like tips.")
@click.option("--webhook", metavar="URL", help="Send events to this URL too, and print its new secret.")
@click.option(
    "--batch-every", metavar="DURATION", help="How long to collect payments for a batch, like 10min."
)
def configure(call: Call, **changes: str | None) -> None:
    """Check or change service.yaml, the settings of the wallet service.

    Without options, this checks the file and prints a summary without secrets. A change keeps the file's other
    settings and comments, and takes effect when the service next starts. `assent pages config` lists all settings.

    \b
    Examples:
      assent service configure --http
      assent service configure --webhook https://shop.example/hooks
      assent service configure --public https://news.example --price 500sat --address tips
    """
    # A new receiver needs no passphrase for its settings, and becomes a member when its service starts.
    client = call.locate("client", may_be_pending=changes["webhook"] is None)
    with _kept(call, client) if changes["webhook"] is not None and uses_store(client) else nullcontext():
        settings = configure_service(client, **changes)
    if fault := _wallet_fault(client, settings):
        if all(change is None for change in changes.values()):
            raise fault
        call.output.talk(str(fault), Level.WARNING)
    call.output.give(settings, "\n".join(_lines(settings)))
    if settings.secret is not None:
        call.output.talk("give this secret to the receiver; from now on it is only in the file")
    if settings.restart_needed:
        call.output.talk(
            f"the running wallet service still has its old settings; {RESTART_ADVICE}", Level.WARNING
        )
    elif is_public_stopped(client):
        call.output.talk(f"{PUBLIC_STOPPED}; {START_ADVICE}")


def _kept(call: Call, client: DataDir) -> AbstractContextManager[None]:
    from assent._client.takeover.webhooks import keeping_webhooks

    return keeping_webhooks(call.output.report, client, call.unlock(client).keys(client.network))


def _wallet_fault(client: DataDir, settings: ServiceSettings) -> ConfigError | None:
    public = settings.public
    if public and (public.paywall or public.addresses) and not exists(client.pending_file):
        from assent._client.channels.host_link import channel_wallet

        try:
            with opened(client, "client") as party:
                channel_wallet(wallets_of_client(party), public.wallet)
        except ClusterError as error:
            return ConfigError(f"{settings.file}: public.wallet: {error}", code=error.code)
    return None


def _lines(settings: ServiceSettings) -> Iterator[str]:
    yield settings.file + ("" if settings.exists else " does not exist, so the defaults apply")
    yield f"HTTP API: {settings.http or 'off'}"
    if public := settings.public:
        yield f"public listener: {join_address(public.host, public.port)}, behind {public.url}"
        for price in public.paywall:
            yield f"paywall {price.path}: {price.sats:,} sat for a pass of {duration(1000 * price.pass_s)}"
        for address in public.addresses:
            yield f"address {address.name}@{public.domain}: {address.min_sats:,} to {address.max_sats:,} sat"
    if loop := settings.loop_out:
        when = f"{loop.amount_sats:,} sat when less than {loop.below_sats:,} sat can be received"
        yield f"loop outs with {loop.provider}: {when if loop.below_sats else 'only when a token asks'}"
    yield f"batches: every {settings.batch_every_s} s, of up to {settings.batch_size} outputs"
    yield from [f"webhook {entry.number}: {_described(entry)}" for entry in settings.webhooks] or [
        "no webhooks"
    ]
    for entry in settings.notify:
        yield f"notify {entry.number}: {entry.kind} {_described(entry)}"
    if settings.secret is not None:
        yield f"secret of webhook {len(settings.webhooks)}: {settings.secret}"


def _described(entry: Receiver) -> str:
    limits = {"events": entry.events, "wallets": entry.wallets}
    return "; ".join([entry.where, *(f"{name}: {', '.join(only)}" for name, only in limits.items() if only)])
