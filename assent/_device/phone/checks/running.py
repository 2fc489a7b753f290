"""Runs all tests of the way from a phone to this machine."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from urllib.parse import urlsplit

from msgspec import Struct

from assent._device.phone.access import GatewayState
from assent._device.phone.checks.connecting import RESTART, Problem, PublicGateway, own_mark
from assent._device.phone.checks.hosted_page import check_hosted_page
from assent._device.phone.gateway import gateway_address
from chain.connector import Connector
from cluster.errors import ConfigError
from cluster.process.gateway_config import TEST_NETWORKS, GatewayConfig, host_of

__all__ = ["Check", "run_checks"]


class Check(Struct, frozen=True):
    """The result of one test. `name` is gateway, address, certificate, websocket or app."""

    name: str
    ok: bool
    text: str


def run_checks(
    gateway: GatewayConfig, network: str, state: GatewayState = GatewayState.STOPPED, socks: str = ""
) -> Iterator[Check]:
    """Yield each result as soon as it is known. Tests that depend on a failed one are left out.

    If the gateway's port is free, a gateway that admits nobody runs there during the tests. `state` says whether
    it should be.
    """
    connector = Connector(socks)
    with ExitStack() as stack:
        is_reached = True
        for check in _gateway_checks(stack, gateway, network, connector, state):
            yield check
            if not check.ok:
                is_reached = False
                break
        if is_reached or not gateway.serves_page:
            yield _check("app", lambda: _test_page(gateway, network, connector))


def _gateway_checks(
    stack: ExitStack, gateway: GatewayConfig, network: str, connector: Connector, state: GatewayState
) -> Iterator[Check]:
    try:
        mark = _start(stack, gateway, network, state)
    except Problem as problem:
        yield Check("gateway", False, str(problem))
        return
    public = PublicGateway(gateway, connector)
    yield _check("address", public.test_address)
    if public.uses_tls:
        yield _check("certificate", public.test_certificate)
    yield _check("websocket", lambda: public.test_websocket(mark))


def _start(stack: ExitStack, gateway: GatewayConfig, network: str, state: GatewayState) -> bytes:
    """Make sure that the gateway listens, and return the bytes that identify it."""
    try:
        stack.enter_context(gateway_address(gateway, network).open({}))
    except ConfigError as error:
        if error.code != "cannot-listen":
            raise Problem(str(error)) from None
        if state is GatewayState.STOPPED:
            raise Problem(f"{error}; choose another port, or stop what uses it") from None
    else:
        if state is GatewayState.RUNNING:
            raise Problem(f"the running coordinator has no gateway at {gateway.listen}; {RESTART}")
    return own_mark(gateway)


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
