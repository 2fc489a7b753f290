"""`assent chain`: choose and test the chain backend."""

from __future__ import annotations

import time
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import click

from assent._client.sync_progress import SyncProgress
from assent.cli.call import Call, common
from assent.cli.money.backend_urls import Credentials, backends_of
from chain.source import ChainFault
from cluster.errors import ChainError, ConfigError, UsageError
from cluster.process.config import Config, read_config
from cluster.process.config_edit import store_chain
from cluster.storage.datadir import DataDir
from cluster.walletdb.backends import reach
from policy.profile.wording import remaining
from taproot import Network

__all__ = ["chain"]

_node_option = click.option(
    "--node",
    is_flag=True,
    help="The signing node's own backend, on a device that has both a node and a client.",
)


@click.group()
def chain() -> None:
    """Choose and test the chain backend: Bitcoin nodes, Bitcoin Core's RPC or an Electrum server."""


@chain.command()
@common
@_node_option
def test(call: Call, *, node: bool) -> None:
    """Connect to the chain backend, sync its headers, and show its newest block."""
    place = _place(call, node)
    config = read_config(place)
    if node and not config.chain:
        raise ChainError("this node has no chain backend: set one with `assent chain use URL --node`")
    call.output.give(*_tested(call, place, config))


@chain.command()
@common
@click.argument("urls", nargs=-1, required=True, metavar="URL...")
@click.option(
    "--cookie-file", type=click.Path(path_type=Path), help="Bitcoin Core's cookie (default: its usual place)."
)
@click.option(
    "--password-file", type=click.Path(path_type=Path), help="A private file with USER:PASSWORD for Core."
)
@click.option(
    "--certificate", default="", metavar="SHA256", help="Trust the Electrum server with this certificate."
)
@click.option(
    "--socks", default="", metavar="HOST:PORT", help="Also set the SOCKS5 proxy (Tor); `none` removes it."
)
@_node_option
def use(
    call: Call,
    *,
    urls: tuple[str, ...],
    cookie_file: Path | None,
    password_file: Path | None,
    certificate: str,
    socks: str,
    node: bool,
) -> None:
    """Test a chain backend, and save it in config.yaml if it works.

    A URL is HOST:PORT for a Bitcoin node that serves block filters, http://127.0.0.1:8332 for Bitcoin Core's RPC, or
    ssl://HOST:PORT (or tcp://) for an Electrum server. Several must agree with each other. `default` removes the
    setting: a client then uses public nodes, and a signing node uses none.
    """
    place = _place(call, node)
    config = read_config(place)
    backends = backends_of(
        urls, Network(config.network), Credentials(cookie_file, password_file, certificate)
    )
    config = replace(config, chain=backends, socks=_proxy(socks) if socks else config.socks)
    facts: dict[str, object] = {"nodes": ""}
    text = "no chain backend is set"
    if backends or (config.role != "node" and config.network != "regtest"):
        try:
            facts, text = _tested(call, place, config)
        except ChainError as error:
            raise ChainError(f"{error}; config.yaml was not changed") from None
    store_chain(place, config.chain, config.socks)
    call.output.talk(f"  saved in {place.config_file}")
    if config.role == "node":
        call.output.talk("  the node reads this when it starts: `assent stop`, then `assent run`")
    call.output.give({**facts, "config": str(place.config_file)}, text)


def _place(call: Call, node: bool) -> DataDir:
    datadir = call.locate() if node else call.locate("client")
    if node and (role := read_config(datadir).role) != "node":
        raise UsageError(f"--node: {datadir.path} is a {role}'s data directory")
    return datadir


def _proxy(text: str) -> str:
    from cluster.transport import check_endpoint

    if text == "none":
        return ""
    try:
        check_endpoint(f"tcp://{text}")
    except ConfigError:
        raise UsageError("--socks: write where the proxy listens, like 127.0.0.1:9050, or `none`") from None
    return text


def _tested(call: Call, datadir: DataDir, config: Config) -> tuple[dict[str, object], str]:
    """Sync the headers; return the result as JSON fields and as text. ChainError if the backend does not work."""
    began, reporter = time.monotonic(), SyncProgress(call.output.report)
    try:
        with closing(
            reach(datadir.headers_file, config.network, config.chain, config.socks, reporter)
        ) as source:
            tip, rate, where, warnings = source.follow(), source.rate(), source.where, source.warnings()
    except ChainFault as fault:
        raise ChainError(str(fault)) from None
    age = remaining(max(0, int(time.time()) - tip.time_s) * 1000)
    call.output.talk(f"  newest block: {tip.height:_}, {age} old; fee rate {rate:.1f}sat/vB")
    for warning in warnings:
        reporter.warn(f"warning: {warning}")
    facts = {"nodes": where, "height": tip.height, "tip_time": tip.time_s, "rate": round(rate, 3)}
    return {**facts, "warnings": warnings}, f"{where}: works ({time.monotonic() - began:.1f} s)"
