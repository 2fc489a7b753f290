"""The dialogue that sets up the gateway for phones: ask, test, and let the user retry or go on."""

from __future__ import annotations

import sys

import click

from assent._device.phone.access import GatewayState, gateway_state, is_first_coordinator
from assent._device.phone.checks.running import Check, run_checks
from assent.cli.common.output import Output
from assent.cli.joining.phone_questions import Questions
from assent.events import Level
from cluster.errors import Refused, StateError
from cluster.io.state_store.config import is_loopback
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config
from cluster.process.settings.config_edit import store_gateway
from cluster.process.settings.gateway_config import GatewayConfig, host_of

__all__ = [
    "ask_and_test",
    "finished_state",
    "has_terminal",
    "set_up_gateway",
    "show_checks",
    "warn_if_unreachable",
]

_DROPPED = (
    "A phone that uses {what} can then no longer connect, approve or sign, and this machine cannot tell whether "
    "one does. If you are replacing such a phone, first wait until `assent member list` says that the change is "
    "done, and that no wallet still counts the old one."
)


def has_terminal() -> bool:
    """Return True if the user can see questions and answer them."""
    return sys.stdin.isatty() and sys.stderr.isatty()


def show_checks(
    output: Output,
    gateway: GatewayConfig,
    network: str,
    state: GatewayState = GatewayState.STOPPED,
    socks: str = "",
    coordinator: DataDir | None = None,
) -> list[Check]:
    """Run the tests, print each result, and return them. A running gateway must have the key of `coordinator`."""
    output.talk("\nTesting the way from a phone to this machine...")
    checks = []
    for check in run_checks(gateway, network, state, socks, coordinator):
        row = f"  {'ok' if check.ok else 'FAILED':6}  {check.name + ':':14} {check.text}"
        output.talk(row, Level.INFO if check.ok else Level.WARNING)
        checks.append(check)
    return checks


def warn_if_unreachable(
    output: Output,
    gateway: GatewayConfig,
    network: str,
    state: GatewayState = GatewayState.STOPPED,
    socks: str = "",
    coordinator: DataDir | None = None,
) -> None:
    """Test settings that were not asked for, unless they are for this machine only. A failure only warns."""
    page = [gateway.where] if gateway.has_page_listener else []
    addresses = page if gateway.app is None else [*page, gateway.app.address]
    if all(is_loopback(host_of(address)) for address in addresses):
        return
    if not all(check.ok for check in show_checks(output, gateway, network, state, socks, coordinator)):
        output.talk(
            "Phones cannot join until that is fixed; `assent phone test` tests again.\n", Level.WARNING
        )


def ask_and_test(
    questions: Questions, earlier: GatewayConfig | None = None, socks: str = ""
) -> GatewayConfig:
    """Return settings that have passed the tests, or that the user wants although they failed."""
    answers, output = questions.ask(earlier), questions.output
    while answers.asked.listeners:
        checks = show_checks(
            output, answers.asked, questions.network, questions.state_of(answers.asked), socks
        )
        if all(check.ok for check in checks):
            break
        choice = click.prompt(
            "\nFix that and test again (t), change the answers (c), or go on anyway (g)",
            default="t",
            type=click.Choice(["t", "c", "g"], case_sensitive=False),
            show_choices=False,
            err=True,
        )
        if choice == "g":
            output.talk("Phones may be unable to join; `assent phone test` tests again.", Level.WARNING)
            break
        if choice == "c":
            answers = questions.ask(answers.gateway)
    output.talk()
    return answers.gateway


def set_up_gateway(output: Output, coordinator: DataDir) -> GatewayConfig:
    """Ask for the gateway of a cluster that exists, and store it. It applies when the coordinator starts."""
    config, is_running = read_config(coordinator), finished_state(coordinator) is GatewayState.RUNNING
    earlier = config.door
    # Phones that joined at the first device bring the page from there, and this gateway must allow its origin.
    has_phones = (earlier is not None and earlier.has_page_listener) or not is_first_coordinator(coordinator)
    questions = Questions(output, coordinator.network, GatewayConfig(), has_phones, earlier, is_running)
    gateway = ask_and_test(questions, earlier, config.socks)
    if earlier is not None and (warning := _harm(earlier, gateway)):
        output.talk(warning, Level.WARNING)
        if not click.confirm("Change it all the same?", err=True):
            raise Refused("nothing was changed")
    store_gateway(coordinator, gateway)
    return gateway


def finished_state(coordinator: DataDir) -> GatewayState:
    """Return whether the gateway runs. Raise StateError during `assent start`, which sets the gateway itself."""
    if (state := gateway_state(coordinator)) is GatewayState.PAIRING:
        raise StateError(
            "this wallet's set-up is unfinished; resume it with `assent start --phone`", code="setup-running"
        )
    return state


def _harm(earlier: GatewayConfig, gateway: GatewayConfig) -> str:
    """Return what phones that are members lose by the new settings, or ""."""
    if earlier.app is not None and gateway.app is None:
        return _DROPPED.format(what="the Android app")
    if earlier.has_page_listener and not gateway.has_page_listener:
        return _DROPPED.format(what="the web page")
    if earlier.page_url and earlier.allowed[0] != gateway.allowed[0]:
        return (
            f"Phones keep their key under {earlier.page_url}. They cannot use it at {gateway.page_url}, and must "
            "be restored there from their seed phrase."
        )
    return ""
