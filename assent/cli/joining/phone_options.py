"""The options of `assent start` and `assent join` that let phones join a wallet.

Phones connect through a gateway, a server on this device that is configured under `door` in config.yaml.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import wraps
from pathlib import Path
from typing import Any

import click

from assent._device.phone.page_files import page_folder
from assent.cli.common.output import Output
from cluster.errors import UsageError
from cluster.process.settings.gateway_config import (
    APP_PORT,
    TEST_NETWORKS,
    AppGateway,
    GatewayConfig,
    check_gateway_address,
    check_page,
    host_of,
    loopback_address,
)

__all__ = ["PhoneOptions", "phone_options"]


@dataclass(frozen=True, slots=True)
class PhoneOptions:
    """The options that let phones join: the Android app, or the page's URL and TLS files, and the address."""

    wanted: bool = False
    page: str = ""
    door: str = ""
    certificate: Path | None = None
    key: Path | None = None
    app: bool = False

    def choose(
        self, output: Output, network: str, earlier: GatewayConfig | None = None, *, has_phones: bool = False
    ) -> GatewayConfig | None:
        """Return the gateway's tested settings, or None if --phone was not given.

        On a terminal and without --door or --app, ask how phones will connect. `earlier` is from an interrupted
        run, and `has_phones` says that the cluster may already have phones.
        """
        self._check()
        if not self.wanted:
            return None
        from assent.cli.joining.app_questions import ABOUT_THE_APP
        from assent.cli.joining.phone_questions import Questions
        from assent.cli.joining.phone_setup import ask_and_test, has_terminal, warn_if_unreachable

        if self.app:
            app = self.app_listener(earlier)
            output.talk(f"{ABOUT_THE_APP}\nThe app will connect to {app.address}, which should stay fixed.\n")
            gateway = GatewayConfig(app=app, has_page_listener=False)
        elif self.door or not has_terminal():
            gateway = self._with_page(network)
        else:
            certificate, key = (file and file.absolute() for file in (self.certificate, self.key))
            given = GatewayConfig(certificate=certificate, key=key, page=self.page and check_page(self.page))
            return ask_and_test(Questions(output, network, given, has_phones), earlier)
        warn_if_unreachable(output, gateway, network)
        return gateway

    def _check(self) -> None:
        if self.app and any((self.page, self.certificate, self.key)):
            raise UsageError(
                "--page, --certificate and --key are for the web page, and the Android app needs none; leave them "
                "or --app out",
                code="conflicting-options",
            )
        if not self.wanted and any((self.page, self.door, self.certificate, self.key)):
            raise UsageError("--page, --door, --certificate and --key require --phone")
        if (self.certificate is None) != (self.key is None):
            raise UsageError("--certificate and --key must be given together")

    def config(self, network: str) -> GatewayConfig | None:
        """Return the settings for the web page as the options give them, or None if --phone was not given.

        If --page was omitted, prompt for the page's URL. Test networks need no URL, because there this device
        serves the page itself.
        """
        self._check()
        return self._with_page(network) if self.wanted else None

    def _with_page(self, network: str) -> GatewayConfig:
        page = self.page
        if not page and network in TEST_NETWORKS:
            page_folder()  # raises ConfigError now, before any prompt or write
        elif not page:
            page = click.prompt(
                "URL of the web page, as published from a machine without a share (https://wallet.example/)",
                err=True,
            )
        return replace(self._gateway(page), serves_page=not page)

    def app_listener(self, earlier: GatewayConfig | None = None) -> AppGateway:
        """Return the app's listener at the address --door, or else at the `earlier` or this machine's local one."""
        from assent.cli.joining.app_questions import app_at, suggested_app

        self._check()
        return app_at(self.door, earlier) if self.door else suggested_app(earlier)

    def without_page(self) -> GatewayConfig:
        """Return the settings of a gateway for phones that have the page already. The page's URL is optional."""
        self._check()
        return self._gateway(self.page)

    def _gateway(self, page: str) -> GatewayConfig:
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
            page=check_page(page) if page else "",
        )
        config.check()
        return config


_OPTIONS = (
    click.option("--phone", is_flag=True, help="Let phones join too, through the Android app or a web page."),
    click.option(
        "--app",
        is_flag=True,
        help="Like --phone, for the Android app and without questions. It needs no domain, certificate or web host.",
    ),
    click.option(
        "--page",
        default="",
        metavar="URL",
        help=(
            "With --phone: URL of the web page, which you publish from a machine without a share (see `assent phone "
            "publish`). On regtest and signet, this device serves the page by default."
        ),
    ),
    click.option(
        "--door",
        default="",
        metavar="HOST:PORT",
        help=(
            "With --phone: address at which the web page connects to this device (default: ask, and test the "
            f"answer). With --app: the app's (default: this machine's local address, and port {APP_PORT})."
        ),
    ),
    click.option(
        "--certificate",
        type=click.Path(path_type=Path),
        help=(
            "With --phone: TLS certificate file for connections from phones. Not needed behind a proxy that "
            "terminates TLS."
        ),
    ),
    click.option("--key", type=click.Path(path_type=Path), help="Private key file of the TLS certificate."),
)


def phone_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the phone options to a command, which receives them as one `PhoneOptions` named `phones`."""

    @wraps(command)
    def wrapped(
        *arguments: object,
        phone: bool,
        app: bool,
        page: str,
        door: str,
        certificate: Path | None,
        key: Path | None,
        **options: Any,
    ) -> None:
        phones = PhoneOptions(phone or app, page, door, certificate, key, app)
        command(*arguments, phones=phones, **options)

    decorated: Callable[..., None] = wrapped
    for option in reversed(_OPTIONS):
        decorated = option(decorated)
    return decorated
