"""From what config.yaml says of a door to an open one; loaded only where one is wanted."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from urllib.parse import urlsplit

from assent._device.page_files import page_folder
from cluster.errors import ConfigError, StateError, Waiting
from cluster.gateway.address import GatewayAddress
from cluster.gateway.page import Page
from cluster.gateway.parcels import Parcels
from cluster.gateway.phones import Phones
from cluster.gateway.push import Push
from cluster.gateway.push_notifier import PushNotifier
from cluster.gateway.server import Tls
from cluster.process.control_socket import control_call
from cluster.process.gateway_config import TRYING, GatewayConfig, listening
from cluster.process.party import Party
from cluster.process.serving_coordinator import Beside
from cluster.storage.datadir import DataDir

__all__ = ["gateway_address", "open_phones"]

PUSH_FILE = "push.json"


def gateway_address(gateway: GatewayConfig, network: str) -> GatewayAddress:
    """Everything that the section names, read; ConfigError or UsageError says what is wrong."""
    gateway.check()
    if gateway.serves_page and network not in TRYING:
        raise ConfigError(
            f"on {network} no door serves the page: who breaks in there would have the phone's share too. "
            "`assent phone publish DIR` writes it for a web host"
        )
    host, port = listening(gateway.listen)
    return GatewayAddress(
        host,
        port,
        tls=None
        if gateway.certificate is None or gateway.key is None
        else Tls(gateway.certificate, gateway.key),
        origins=gateway.allowed,
        page=Page(page_folder()) if gateway.serves_page else None,
    )


@contextmanager
def open_phones(
    gateway: GatewayConfig | None, party: Party, trouble: Callable[[str], None]
) -> Iterator[Beside]:
    """What a coordinator has beside its ordinary line, while the block runs: a door, if one is named, and a bell."""
    roster = party.need_roster()
    names = {peer.identity: peer.name for peer in (*roster.nodes, *roster.clients, *roster.people)}
    with ExitStack() as stack:
        push, phones = None, None
        if gateway is not None:
            place = gateway_address(gateway, roster.network)
            push = Push(party.datadir.path / PUSH_FILE, _contact(gateway.page_url), gateway.push_services)
            parcels, phone_request = Parcels(party.datadir.path), partial(_phone_request, party.datadir)
            phones = stack.enter_context(
                Phones(place, party.part.identity, names, push, parcels, phone_request)
            )
        push_notifier = PushNotifier(names, tell=party.config.tell, push=push, on_trouble=trouble)
        stack.callback(push_notifier.close)
        yield Beside(phones, push_notifier.attend)


def _phone_request(coordinator: DataDir, question: bytes) -> bytes:
    """Take a phone's question to the client beside this coordinator."""
    client = DataDir(coordinator.root.parent, coordinator.network).beside("client")
    try:
        return bytes.fromhex(
            str(control_call(client.control_socket, {"errand": question.hex()}, 50)["answer"])
        )
    except StateError:
        raise StateError("its wallet does not answer phones: start it with `assent run`") from None
    except Waiting:
        raise Waiting("its wallet still reads the chain: try again in a while") from None


def _contact(page: str) -> str:
    """Whom a push service may ask if we are a nuisance: the page's own host says who that is."""
    host = urlsplit(page).hostname or ""
    return f"https://{host}" if page.startswith("https:") else "https://localhost"
