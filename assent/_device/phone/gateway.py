"""Start the gateway through which phones connect (`door:` in config.yaml). Imported only when it is needed."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from urllib.parse import urlsplit

from assent._device.phone.page_files import page_folder
from cluster.errors import ConfigError
from cluster.features.pairing.protocol.gateway_links import links_answerer
from cluster.features.phone.gateway.address import GatewayAddress
from cluster.features.phone.gateway.app_key import AppKey, store_pin, stored_pin
from cluster.features.phone.gateway.bell import Bell
from cluster.features.phone.gateway.page import Page
from cluster.features.phone.gateway.phone_backups import PhoneBackups
from cluster.features.phone.gateway.phones import Phones
from cluster.features.phone.gateway.push import Push
from cluster.features.phone.gateway.push_notifier import PushNotifier
from cluster.features.phone.gateway.server import Tls
from cluster.io.storage.datadir import DataDir
from cluster.main.app_listener import app_listener
from cluster.process.coordinator_watches import PhoneServices
from cluster.process.party import Party
from cluster.process.settings.gateway_config import TEST_NETWORKS, AppGateway, GatewayConfig, listening
from cluster.protocol.keys.seed import Keys
from cluster.protocol.members.effective import chain_of
from cluster.protocol.members.roster_store import RosterStore

__all__ = ["app_address", "gateway_address", "open_phones"]

PUSH_FILE = "push.json"
NEWS_FILE = "bell.news"


def app_address(app: AppGateway, coordinator: DataDir) -> str:
    """Return the `PIN.HOST:PORT` that the Android app connects to. Raise StateError if no pin is stored."""
    return f"{stored_pin(coordinator)}.{app.address}"


def gateway_address(gateway: GatewayConfig, network: str) -> GatewayAddress:
    """Validate the configuration, and return the page's listener with its files. Raise ConfigError or UsageError."""
    gateway.check()
    if gateway.serves_page and network not in TEST_NETWORKS:
        raise ConfigError(
            f"the gateway cannot serve the phone app on {network}, because an attacker who controls this machine could "
            "then steal the phone's share too; run `assent phone publish DIR` on a machine that holds no share, and "
            "put the files on a web host whose login is on no node",
            code="phone-app-not-allowed",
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
    gateway: GatewayConfig | None,
    party: Party,
    trouble: Callable[[str], None],
    keys: Keys,
    relay: Callable[[bytes], bytes | None],
    call_service: Callable[[bytes, bytes], bytes],
    *,
    on_app_bind: Callable[[str], None] = lambda failure: None,
) -> Iterator[PhoneServices]:
    """Run a coordinator's services for phones while the `with` block runs.

    Push notifications always run. The server that phones connect to runs only if `gateway` is given. `trouble`
    is called with the error text whenever a notification fails. `relay` answers invited phones, and
    `call_service` their requests to the wallet service. The coordinator must go on signing if the app's port is not
    available, so that is only reported to `on_app_bind`, which gets "" once the listener has opened.
    """
    roster = party.need_roster()
    peers = (*roster.nodes, *roster.clients, *roster.people, *roster.leaving)
    names = {peer.identity: peer.name for peer in peers}
    with ExitStack() as stack:
        push, bell, phones = None, None, None
        if gateway is not None:
            key = AppKey(keys.gateway_key())
            addresses = [gateway_address(gateway, roster.network)] if gateway.has_page_listener else []
            if gateway.app is not None:
                addresses.append(replace(app_listener(gateway.app, key), on_bind=on_app_bind))
            store_pin(party.datadir, key.pin)
            bell = Bell(keys.bell_key(), names, party.datadir.path / NEWS_FILE)
            push = Push(party.datadir.path / PUSH_FILE, _contact(gateway.page_url), gateway.push_services)
            parcels = PhoneBackups(party.datadir.path)
            push.keep_only(names)
            # A phone's parcel may be the only copy of its seed.
            parcels.drop_removed(roster, _possible_signers(party.need_roster_store()))
            links = links_answerer(party.need_roster_store().history, party.part.identity, names)
            phones = stack.enter_context(
                Phones(addresses, party.part.identity, names, push, bell, parcels, call_service, relay, links)
            )
        push_notifier = PushNotifier(names, tell=party.config.tell, push=push, on_trouble=trouble)
        stack.callback(push_notifier.close)

        def ring(awaited: Mapping[bytes, frozenset[bytes]]) -> None:
            push_notifier.attend(awaited)
            if bell is not None:
                bell.attend(awaited)

        yield PhoneServices(phones, ring)


def _contact(page: str) -> str:
    """Return the VAPID contact URL for push services: the host of the phone app."""
    host = urlsplit(page).hostname or ""
    return f"https://{host}" if page.startswith("https:") else "https://localhost"


def _possible_signers(roster_store: RosterStore) -> set[bytes]:
    """Return the nodes whose shares a wallet uses, or may go back to until its newest shares are final."""
    signers = {member.identity for charter in roster_store.current_charters() for member in charter.members}
    for chain in filter(
        None, (chain_of(roster_store.history, first) for first in roster_store.charters.values())
    ):
        open_epochs = (epoch for epoch in chain.epochs.values() if epoch.follows(chain.final))
        signers.update(*(epoch.target.holders for epoch in open_epochs))
    return signers
