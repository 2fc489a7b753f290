"""How a command reaches the coordinators: through this device's running node, or as its client."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

from assent._client.session import ClientSession
from assent._client.wallet_list import list_wallets
from assent._client.wallets import shown_wallet
from assent.cli.call import Call
from assent.cli.client import as_client
from assent.node import Node
from cluster.errors import ConfigError, PeerError
from cluster.messages.codec import decode
from cluster.messages.offline import BundleAsk, BundleTold
from cluster.messages.states import Stage
from cluster.process.config import read_config
from cluster.process.device_connection import now
from cluster.roster.roster import Roster
from cluster.storage.datadir import DataDir
from cluster.wallets.wallet import Wallet

PATIENCE_S = 30.0
_SILENT = "no coordinator answers: does it run, and is it of a release that knows offline devices?"


@dataclass(frozen=True, slots=True)
class Post:
    """`ask` gives the coordinators' best word, or raises PeerError; `wallets` are this device's finished ones."""

    datadir: DataDir
    roster: Roster
    ask: Callable[[BundleAsk], BundleTold]
    wallets: Callable[[], list[Wallet]]


@contextmanager
def post(call: Call) -> Iterator[Post]:
    """Only a client needs its passphrase for it."""
    datadir = call.locate()
    role = read_config(datadir).role
    if role == "node":
        roster = Node(datadir).roster()
        yield Post(datadir, roster, partial(_by_node, datadir), partial(_wallets_of_node, datadir))
    elif role == "client":
        with as_client(call) as client:
            roster = client.party.need_roster()
            yield Post(datadir, roster, partial(_by_client, client), lambda: list(client.book.by_id.values()))
    else:
        raise ConfigError(
            f"{datadir.path}: this is a {role}'s data directory; a node or a client carries bundles"
        )


def _by_node(datadir: DataDir, asked: BundleAsk) -> BundleTold:
    stands = Node(datadir).start_bundle_job(asked)
    end = time.monotonic() + PATIENCE_S
    while not stands.is_done and time.monotonic() < end:
        time.sleep(0.05)
        stands = Node(datadir).bundle_job(stands)
    if not stands.told:
        raise PeerError(_SILENT)
    return decode(bytes.fromhex(stands.told), BundleTold)


def _by_client(client: ClientSession, asked: BundleAsk) -> BundleTold:
    with client.line() as line:
        courier = line.client.courier
        line.send(line.client.carry(asked, now(), os.urandom(32)))
        line.wait(lambda: courier.is_done, PATIENCE_S)
    if courier.told is None:
        raise PeerError(_SILENT)
    return courier.told


def _wallets_of_node(datadir: DataDir) -> list[Wallet]:
    return [
        shown_wallet(datadir, one.name)[0] for one in list_wallets(datadir) if one.stage == Stage.COMPLETE
    ]
