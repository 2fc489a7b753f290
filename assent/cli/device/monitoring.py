"""`assent metrics` and `assent health`: report on this device to a monitoring system or a supervisor."""

from __future__ import annotations

from pathlib import Path

import click

from assent._device.directory.locating import find_lone_oracle
from assent._device.monitoring import Role, device_parties, health, metrics_text
from assent.cli.common.call import Call, common
from assent.events import Level
from cluster.errors import StateError
from cluster.io.storage.datadir import DataDir

__all__ = ["health_command", "metrics"]

_FILE = click.Path(path_type=Path)

_with_roles = click.option(
    "--role",
    "roles",
    multiple=True,
    type=click.Choice([role.value for role in Role if role is not Role.ORACLE]),
    callback=lambda context, option, names: tuple(map(Role, names)),
    help="Look only at this process, which must then be running. Repeat it for several.",
)


@click.command()
@common
@click.option(
    "--listen",
    default="127.0.0.1:8734",
    show_default=True,
    metavar="HOST:PORT",
    help="Listen at this address.",
)
@click.option("--once", is_flag=True, help="Print the metrics and exit.")
@_with_roles
@click.option("--certificate", type=_FILE, help="Use TLS with this certificate (PEM).")
@click.option("--key", type=_FILE, help="The certificate's private key (PEM).")
@click.option(
    "--token-file",
    type=_FILE,
    help="The file with the bearer token for /metrics, with mode 600 (default: metrics.token in the data directory, "
    "made at the first start).",
)
def metrics(
    call: Call,
    *,
    listen: str,
    once: bool,
    roles: tuple[Role, ...],
    certificate: Path | None,
    key: Path | None,
    token_file: Path | None,
) -> None:
    """Serve this device's Prometheus metrics at /metrics and its health at /healthz, until Ctrl-C or SIGTERM.

    It covers the node, the coordinator and the wallet service, and needs no passphrase. The metrics show balances, so
    they need a bearer token, and an address other than loopback needs --certificate and --key.
    See `assent pages monitor`.

    \b
    Examples:
      assent metrics
      assent metrics --once
    """
    datadir = _datadir(call)
    parties = device_parties(datadir, roles)
    needs_service = Role.SERVICE in roles
    if once:
        text = metrics_text(parties, needs_service=needs_service).decode()
        call.output.give({"metrics": text}, text.removesuffix("\n"))
        return
    from assent._device.monitoring.server import own_token_file, read_endpoint, serve_metrics

    token_file = token_file or own_token_file(datadir)

    def report_ready(url: str) -> None:
        call.output.talk(
            f"serving {url} with the bearer token in {token_file}, and /healthz; Ctrl-C stops it"
        )
        call.output.give({"ready": True, "url": url, "token_file": str(token_file)}, "")

    endpoint = read_endpoint(listen, certificate, key, token_file)
    serve_metrics(parties, endpoint, report_ready, needs_service=needs_service)


@click.command("health")
@common
@_with_roles
def health_command(call: Call, *, roles: tuple[Role, ...]) -> None:
    """Check that this device's processes run and can do their work. The exit code is 3 if one cannot.

    It needs neither the passphrase nor the network, so a supervisor can run it often. A freeze is not a fault. On a
    client that has no node and no service.yaml, neither is a wallet service that was stopped. A standalone
    oracle must run and sign.

    \b
    Examples:
      assent health
      assent health --role node --json
    """
    parties = device_parties(_datadir(call), roles)
    result = health(parties, needs_service=Role.SERVICE in roles, with_names=True)
    rows = [f"{reason.role or 'device'}: {reason.text} ({reason.code})" for reason in result.reasons]
    rows = [call.output.styled(row, Level.WARNING) for row in rows] or ["healthy"]
    rows += (
        call.output.styled(line, Level.WARNING) for line in (*result.stopped_sales, *result.other_releases)
    )
    if result.client_store is not None:
        rows.append(result.client_store.describe())
    call.output.give(result, "\n".join(rows))
    if not result.ok:
        raise click.exceptions.Exit(StateError.exit_code)


def _datadir(call: Call) -> DataDir:
    return find_lone_oracle(call.datadir, call.network) or call.locate()
