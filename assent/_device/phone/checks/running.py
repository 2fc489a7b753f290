"""Runs all tests of the way from a phone to this machine."""

from __future__ import annotations

import os
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack
from urllib.parse import urlsplit

from msgspec import Struct

from assent._device.phone.access import GatewayState
from assent._device.phone.app_failure import OPEN_THE_PORT, app_failure
from assent._device.phone.checks.connecting import RESTART, Problem, PublicGateway, own_mark
from assent._device.phone.checks.hosted_page import check_hosted_page
from assent._device.phone.checks.pinned import PinnedGateway
from assent._device.phone.gateway import gateway_address
from chain.connector import Connector
from cluster.errors import ConfigError, StateError
from cluster.features.phone.gateway.address import GatewayAddress
from cluster.features.phone.gateway.app_key import AppKey, stored_pin
from cluster.io.storage.datadir import DataDir
from cluster.main.app_listener import app_listener
from cluster.process.settings.gateway_config import TEST_NETWORKS, AppGateway, GatewayConfig, host_of

__all__ = ["Check", "run_checks"]


class Check(Struct, frozen=True):
    """The result of one test.

    For the web page, `name` is gateway, address, certificate, websocket or app. For the Android app, it is
    app-gateway, app-address, app-pin or app-websocket.
    """

    name: str
    ok: bool
    text: str


def run_checks(
    gateway: GatewayConfig,
    network: str,
    state: GatewayState = GatewayState.STOPPED,
    socks: str = "",
    coordinator: DataDir | None = None,
) -> Iterator[Check]:
    """Yield each result as soon as it is known. Tests that depend on a failed one are left out.

    If a listener's port is free, a gateway that admits nobody runs there during the tests. `state` says whether
    it should be. Otherwise the app's listener must have the key of `coordinator`, if that is given.
    """
    connector = Connector(socks)
    if gateway.has_page_listener:
        with ExitStack() as stack:
            is_reached = yield from _until_failed(_page_checks(stack, gateway, network, connector, state))
            if is_reached or not gateway.serves_page:
                yield _check("app", lambda: _test_page(gateway, network, connector))
    if gateway.app is not None:
        with ExitStack() as stack:
            yield from _until_failed(_app_checks(stack, gateway.app, coordinator, connector, state))


def _until_failed(checks: Iterator[Check]) -> Generator[Check, None, bool]:
    """Yield the checks up to the first that fails. Return True if none does."""
    for check in checks:
        yield check
        if not check.ok:
            return False
    return True


def _page_checks(
    stack: ExitStack, gateway: GatewayConfig, network: str, connector: Connector, state: GatewayState
) -> Iterator[Check]:
    try:
        _start(stack, gateway_address(gateway, network), gateway.listen, state)
        mark = own_mark(gateway)
    except (Problem, ConfigError) as problem:
        yield Check("gateway", False, str(problem))
        return
    public = PublicGateway(gateway, connector)
    yield _check("address", public.test_address)
    if public.uses_tls:
        yield _check("certificate", public.test_certificate)
    yield _check("websocket", lambda: public.test_websocket(mark))


def _app_checks(
    stack: ExitStack, app: AppGateway, coordinator: DataDir | None, connector: Connector, state: GatewayState
) -> Iterator[Check]:
    if coordinator is not None and (failure := app_failure(coordinator)):
        yield Check("app-gateway", False, f"{failure}; {OPEN_THE_PORT}")
        return
    key = AppKey(os.urandom(32))  # the real one needs the passphrase, and may not exist yet
    try:
        if _start(stack, app_listener(app, key), app.listen, state):
            pin = key.pin
        else:
            pin = "" if coordinator is None else stored_pin(coordinator)
        public = PinnedGateway(app, pin, connector)
    except (Problem, ConfigError, StateError) as problem:
        yield Check("app-gateway", False, str(problem))
        return
    yield _check("app-address", public.test_address)
    yield _check("app-pin", public.test_pin)
    yield _check("app-websocket", public.test_websocket)


def _start(stack: ExitStack, address: GatewayAddress, listen: str, state: GatewayState) -> bool:
    """Make sure that a gateway listens at `address`. Return True if it was started only for the tests."""
    try:
        stack.enter_context(address.open({}))
    except ConfigError as error:
        if state is GatewayState.STOPPED:
            raise Problem(f"{error}; choose another port, or stop what uses it") from None
        return False
    if state is GatewayState.RUNNING:
        raise Problem(f"the running coordinator has no gateway at {listen}; {RESTART}")
    return True


def _test_page(gateway: GatewayConfig, network: str, connector: Connector) -> str:
    if not gateway.page_url:
        raise Problem("the app's address is not set; set it with `assent phone setup`")
    if network not in TEST_NETWORKS and urlsplit(gateway.page_url).hostname == host_of(gateway.where).lower():
        raise Problem(
            "the app has the gateway's host name, so a thief with this machine could replace it and get the "
            "phone's share too; host it elsewhere"
        )
    return check_hosted_page(gateway.page_url, connector)


def _check(name: str, test: Callable[[], str]) -> Check:
    try:
        return Check(name, True, test())
    except Problem as problem:
        return Check(name, False, str(problem))
