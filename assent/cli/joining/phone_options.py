"""The options of `assent start` and `assent join` that let phones join a wallet.

Phones connect through a gateway, a server on this device that is configured under `door` in config.yaml.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import wraps
from pathlib import Path
from typing import Any

import click

from assent._device.page_files import page_folder
from cluster.errors import UsageError
from cluster.process.gateway_config import (
    TEST_NETWORKS,
    GatewayConfig,
    check_gateway_address,
    check_page,
    host_of,
    loopback_address,
)

__all__ = ["PhoneOptions", "phone_options"]


@dataclass(frozen=True, slots=True)
class PhoneOptions:
    """The options that let phones join: the URL of the phone app, and the gateway's address and TLS files."""

    wanted: bool = False
    page: str = ""
    door: str = ""
    certificate: Path | None = None
    key: Path | None = None

    def config(self, network: str) -> GatewayConfig | None:
        """Return the settings of the server that phones connect to, or None if --phone was not given.

        If --page was omitted, prompt for the URL of the phone app. Test networks need no URL, because there
        this device serves the app itself.
        """
        given = (self.page, self.door, self.certificate, self.key)
        if not self.wanted:
            if any(given):
                raise UsageError("--page, --door, --certificate and --key require --phone")
            return None
        if (self.certificate is None) != (self.key is None):
            raise UsageError("--certificate and --key must be given together")
        page = self.page
        if not page and network in TEST_NETWORKS:
            page_folder()  # raises ConfigError now, before any prompt or write
        elif not page:
            page = click.prompt(
                "URL of the phone app, as published by `assent phone publish` (https://wallet.example/)",
                err=True,
            )
        where = check_gateway_address(self.door or GatewayConfig().where)
        listen = GatewayConfig().listen  # the default, for use behind a TLS proxy
        port = where.rpartition(":")[2]
        if loopback := loopback_address(host_of(where)):
            listen = f"{loopback}:{port}"
        elif self.certificate is not None:
            listen = f"0.0.0.0:{port}"
        config = GatewayConfig(
            listen=listen,
            address=where,
            certificate=None if self.certificate is None else self.certificate.absolute(),
            key=None if self.key is None else self.key.absolute(),
            serves_page=not page,
            page=check_page(page) if page else "",
        )
        config.check()
        return config


def phone_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the phone options to a command, which receives them as one `PhoneOptions` named `phones`."""

    @click.option("--phone", is_flag=True, help="Let phones join too, through a web app.")
    @click.option(
        "--page",
        default="",
        metavar="URL",
        help=(
            "With --phone: URL at which you host the phone web app (see `assent phone publish`). On regtest "
            "and signet, this device serves the app by default."
        ),
    )
    @click.option(
        "--door",
        default="",
        metavar="HOST:PORT",
        help=(
            f"With --phone: address at which phones connect to this device (default: {GatewayConfig().where}, "
            "reachable only from this machine)."
        ),
    )
    @click.option(
        "--certificate",
        type=click.Path(path_type=Path),
        help=(
            "With --phone: TLS certificate file for connections from phones. Not needed behind a proxy that "
            "terminates TLS."
        ),
    )
    @click.option("--key", type=click.Path(path_type=Path), help="Private key file of the TLS certificate.")
    @wraps(command)
    def wrapped(
        *arguments: object,
        phone: bool,
        page: str,
        door: str,
        certificate: Path | None,
        key: Path | None,
        **options: Any,
    ) -> None:
        command(*arguments, phones=PhoneOptions(phone, page, door, certificate, key), **options)

    return wrapped
