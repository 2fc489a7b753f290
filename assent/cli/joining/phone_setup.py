"""The dialogue that sets up the gateway for phones: ask, test, and let the user retry or go on."""

from __future__ import annotations

import sys

import click

from assent._device.members.inviting import phone_gateway
from assent._device.phone.access import GatewayState, gateway_state
from assent._device.phone.checks.connecting import RESTART
from assent._device.phone.checks.running import Check, run_checks
from assent.cli.call import Call
from assent.cli.joining.phone_questions import Questions
from assent.cli.output import Output
from assent.events import Level
from cluster.errors import Refused, StateError
from cluster.features.pairing.protocol.gateway import GatewayLink
from cluster.io.state_store.config import is_loopback
from cluster.io.storage.datadir import DataDir
from cluster.process.config import read_config
from cluster.process.config_edit import store_gateway
from cluster.process.gateway_config import GatewayConfig, host_of

__all__ = [
    "ask_and_test",
    "gateway_for_newcomer",
    "has_terminal",
    "set_up_gateway",
    "show_checks",
    "warn_if_unreachable",
]


def has_terminal() -> bool:
    """Return True if the user can see questions and answer them."""
    return sys.stdin.isatty() and sys.stderr.isatty()


def show_checks(
    output: Output,
    gateway: GatewayConfig,
    network: str,
    state: GatewayState = GatewayState.STOPPED,
    socks: str = "",
) -> list[Check]:
    """Run the tests, print each result, and return them."""
    output.talk("\nTesting the way from a phone to this machine, and downloading the app...")
    checks = []
    for check in run_checks(gateway, network, state, socks):
        row = f"  {'ok' if check.ok else 'FAILED':6}  {check.name + ':':12} {check.text}"
        output.talk(row, Level.INFO if check.ok else Level.WARNING)
        checks.append(check)
    return checks


def warn_if_unreachable(
    output: Output,
    gateway: GatewayConfig,
    network: str,
    state: GatewayState = GatewayState.STOPPED,
    socks: str = "",
) -> None:
    """Test settings that were not asked for, unless they are for this machine only. A failure only warns."""
    if is_loopback(host_of(gateway.where)):
        return
    if not all(check.ok for check in show_checks(output, gateway, network, state, socks)):
        output.talk(
            "Phones cannot join until that is fixed; `assent phone test` tests again.\n", Level.WARNING
        )


def ask_and_test(
    questions: Questions, earlier: GatewayConfig | None = None, socks: str = ""
) -> GatewayConfig:
    """Return settings that have passed the tests, or that the user wants although they failed."""
    gateway, output = questions.ask(earlier), questions.output
    while not all(check.ok for check in show_checks(output, gateway, questions.network, socks=socks)):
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
            gateway = questions.ask(gateway)
    output.talk()
    return gateway


def set_up_gateway(output: Output, coordinator: DataDir) -> GatewayConfig:
    """Ask for the gateway of a cluster that exists, and store it. It applies when the coordinator starts."""
    config, state = read_config(coordinator), gateway_state(coordinator)
    if state is GatewayState.PAIRING:
        raise StateError(
            "this wallet's set-up is unfinished; resume it with `assent start --phone`", code="setup-running"
        )
    if (earlier := config.door) is not None and state is GatewayState.RUNNING:
        raise StateError(
            "new settings cannot be tested while the gateway runs; run `assent stop` first",
            code="datadir-in-use",
        )
    questions = Questions(output, coordinator.network, GatewayConfig(), has_phones=earlier is not None)
    gateway = ask_and_test(questions, earlier, config.socks)
    if earlier is not None and earlier.page_url and earlier.allowed[0] != gateway.allowed[0]:
        output.talk(
            f"Phones keep their key under {earlier.page_url}. They cannot use it at {gateway.page_url}, and must "
            "be restored there from their seed phrase.",
            Level.WARNING,
        )
        if not click.confirm("Change the app's address all the same?", err=True):
            raise Refused("nothing was changed")
    store_gateway(coordinator, gateway)
    return gateway


def gateway_for_newcomer(call: Call, datadir: DataDir, link: str) -> GatewayLink:
    """Return the addresses for a new phone's link, after a test. Offer to set up a gateway that this device lacks."""
    coordinator = datadir.beside("coordinator")
    if not link and coordinator.config_file.exists():
        if (config := read_config(coordinator)).door is not None:
            warn_if_unreachable(
                call.output, config.door, datadir.network, gateway_state(coordinator), config.socks
            )
        elif has_terminal():
            call.output.talk("This device has no gateway for phones yet.")
            set_up_gateway(call.output, coordinator)
            raise StateError(
                f"the gateway is saved, and nobody is invited yet; {RESTART}, then repeat this command",
                code="restart-needed",
            )
    return phone_gateway(datadir, link)
