"""`assent chain`: choose and test the chain backend."""

from __future__ import annotations

import time
from dataclasses import replace
from pathlib import Path

import click

from assent._client.backend.backend import BackendReport, check_backend, check_new_backend
from assent._device.settings.node_settings import save_settings
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.node_settings import apply_settings, now_option
from assent.cli.common.options import cookie_file_option, password_file_option
from assent.cli.money.backend_urls import Credentials, backends_of, proxy_of
from assent.events import Level
from cluster.errors import ChainError, UsageError, one_line
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config
from policy.profile.wording import remaining
from taproot import Network

__all__ = ["chain"]

_node_option = click.option(
    "--node",
    is_flag=True,
    help=(
        "Use the chain backend setting of this device's signing node. By default, a device that also has "
        "a client uses the client's setting."
    ),
)


@click.group()
def chain() -> None:
    """Choose and test the chain backend: Bitcoin nodes, Bitcoin Core's RPC or an Electrum server."""


@chain.command()
@common
@_node_option
def test(call: Call, *, node: bool) -> None:
    """Connect to the chain backend, sync its headers, and show its newest block."""
    datadir = _datadir(call, node)
    config = read_config(datadir)
    if node and not config.chain:
        raise ChainError(
            "this node has no chain backend; set one with `assent chain use URL --node`", code="no-backend"
        )
    call.output.give(*_render(call, check_backend(call.output.report, datadir, config)))


@chain.command()
@common
@passphrase_options
@click.argument("urls", nargs=-1, required=True, metavar="URL...")
@cookie_file_option
@password_file_option
@click.option(
    "--certificate",
    default="",
    metavar="SHA256",
    help="Pin the Electrum server's TLS certificate by its SHA-256 hash.",
)
@click.option(
    "--socks",
    default="",
    metavar="HOST:PORT",
    help=(
        "Connect through this SOCKS5 proxy, such as Tor, and save it in config.yaml. Give `none` to "
        "remove the saved proxy."
    ),
)
@_node_option
@now_option
def use(
    call: Call,
    *,
    urls: tuple[str, ...],
    cookie_file: Path | None,
    password_file: Path | None,
    certificate: str,
    socks: str,
    node: bool,
    now: bool,
) -> None:
    """Choose where this device gets blockchain data (its chain backend).

    The backend is tested first, and saved in config.yaml only if it works. URL is HOST:PORT for a Bitcoin node
    that serves block filters, http://127.0.0.1:8332 for Bitcoin Core's RPC, or ssl://HOST:PORT (or tcp://) for
    an Electrum server. Several backends must agree about the chain.

    Give the word `default` as the URL to remove the setting. A client then uses public Bitcoin nodes, and a
    signing node uses no backend, which is refused while it has open channels.

    \b
    Examples:
      assent chain use http://127.0.0.1:8332
      assent chain use ssl://electrum.example:50002 --socks 127.0.0.1:9050
    """
    datadir = _datadir(call, node)
    config = read_config(datadir)
    if now and config.role != "node":
        raise UsageError("--now is for a node; add --node, or leave it out", code="conflicting-options")
    backends = backends_of(
        urls, Network(config.network), Credentials(cookie_file, password_file, certificate)
    )
    config = replace(config, chain=backends, socks=proxy_of(socks) if socks else config.socks)
    report = check_new_backend(call.output.report, datadir, config)
    facts, text = ({"nodes": ""}, "no chain backend is set") if report is None else _render(call, report)
    saved: dict[str, object] = {"config": str(datadir.config_file)}
    if config.role == "node":
        saved["applied"] = apply_settings(call, datadir, config, now=now)
    else:
        save_settings(datadir, config)
        call.output.talk(f"  saved in {datadir.config_file}")
    call.output.give({**facts, **saved}, text)


def _datadir(call: Call, node: bool) -> DataDir:
    datadir = call.locate() if node else call.locate("client")
    if node and (role := read_config(datadir).role) != "node":
        raise UsageError(f"--node: {datadir.path} is a {role}'s data directory, not a node's")
    return datadir


def _render(call: Call, report: BackendReport) -> tuple[dict[str, object], str]:
    """Present the result of a chain backend test.

    Print the newest block and any warnings on stderr. Return the JSON fields and the text for stdout.
    """
    tip = report.tip
    age = remaining(max(0, int(time.time()) - tip.time_s) * 1000)
    call.output.talk(f"  newest block: {tip.height:,}, {age} old; fee rate {report.rate:.1f}sat/vB")
    for warning in report.warnings:
        call.output.talk(f"  warning: {one_line(warning)}", Level.WARNING)
    facts = {
        "nodes": report.where,
        "height": tip.height,
        "tip_time": tip.time_s,
        "rate": round(report.rate, 3),
    }
    return {**facts, "warnings": report.warnings}, f"{report.where}: works ({report.elapsed_s:.1f} s)"
