"""`assent service configure`: check or change the settings of the wallet service."""

from __future__ import annotations

from collections.abc import Iterator

import click

from assent._device.service_settings import RESTART_ADVICE, Receiver, ServiceSettings, configure_service
from assent.cli.call import Call, common
from assent.events import Level
from chain.connector import join_address

__all__ = ["configure"]


@click.command()
@common
@click.option(
    "--http",
    is_flag=False,
    flag_value="",
    metavar="[ADDRESS]",
    help="Turn on the HTTP API, at this port or IP:PORT (default: 127.0.0.1:8733).",
)
@click.option("--public", metavar="URL", help="Turn on the public listener, behind a proxy at this URL.")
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
      assent service configure
    """
    settings = configure_service(call.locate("client"), **changes)
    call.output.give(settings, "\n".join(_lines(settings)))
    if settings.secret is not None:
        call.output.talk("give this secret to the receiver; from now on it is only in the file")
    if settings.restart_needed:
        call.output.talk(
            f"the running wallet service still has its old settings; {RESTART_ADVICE}", Level.WARNING
        )


def _lines(settings: ServiceSettings) -> Iterator[str]:
    yield settings.file + ("" if settings.exists else " does not exist, so the defaults apply")
    yield f"HTTP API: {settings.http or 'off'}"
    if public := settings.public:
        yield f"public listener: {join_address(public.host, public.port)}, behind {public.url}"
        for price in public.paywall:
            yield f"paywall {price.path}: {price.sats:,} sat for a pass of {price.pass_s:,} s"
        for address in public.addresses:
            yield f"address {address.name}@{public.domain}: {address.min_sats:,} to {address.max_sats:,} sat"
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
