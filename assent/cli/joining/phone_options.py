"""What `assent start` is told of phones: five options that become the `door:` section of the coordinator."""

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
    TRYING,
    GatewayConfig,
    check_page,
    check_where,
    host_of,
    loopback_address,
)

__all__ = ["PhoneOptions", "phone_options"]


@dataclass(frozen=True, slots=True)
class PhoneOptions:
    """Whether phones join too, where their page is, and how they reach this device."""

    wanted: bool = False
    page: str = ""
    door: str = ""
    certificate: Path | None = None
    key: Path | None = None

    def config(self, network: str) -> GatewayConfig | None:
        """The door that is meant; None: there is to be none. A page that nobody named is asked for where it must be."""
        named = (self.page, self.door, self.certificate, self.key)
        if not self.wanted:
            if any(named):
                raise UsageError("--page, --door, --certificate and --key are for phones: add --phone")
            return None
        if (self.certificate is None) != (self.key is None):
            raise UsageError("--certificate and --key go together")
        page = self.page
        if not page and network in TRYING:
            page_folder()  # ConfigError before anything is asked or made
        elif not page:
            page = click.prompt(
                "Where is the page for phones (https://wallet.example/; `assent phone publish`)", err=True
            )
        where = check_where(self.door or GatewayConfig().where)
        listen = GatewayConfig().listen  # behind what has the certificate
        port = where.rpartition(":")[2]
        if loopback := loopback_address(host_of(where)):
            listen = f"{loopback}:{port}"
        elif self.certificate is not None:
            listen = f"0.0.0.0:{port}"
        found = GatewayConfig(
            listen=listen,
            address=where,
            certificate=None if self.certificate is None else self.certificate.absolute(),
            key=None if self.key is None else self.key.absolute(),
            serves_page=not page,
            page=check_page(page) if page else "",
        )
        found.check()
        return found


def phone_options(command: Callable[..., None]) -> Callable[..., None]:
    """Give a command the options about phones, as one `PhoneOptions` under `phones`."""

    @click.option("--phone", is_flag=True, help="Let phones join too, by a page that they open.")
    @click.option(
        "--page", default="", metavar="URL", help="Where that page is (default on regtest and signet: here)."
    )
    @click.option(
        "--door",
        default="",
        metavar="HOST:PORT",
        help=f"How phones reach this device (default: {GatewayConfig().where}, from this machine alone).",
    )
    @click.option(
        "--certificate",
        type=click.Path(path_type=Path),
        help="Its certificate for HTTPS, if nothing before it has one.",
    )
    @click.option("--key", type=click.Path(path_type=Path), help="The certificate's key.")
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
