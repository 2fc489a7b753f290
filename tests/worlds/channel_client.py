"""A client's real data directory, commands and connections, joined to a `channels.Cluster` in place of sockets.

The process's clock is the cluster's, so a wait costs no time.
"""

import json
import math
import os
import shutil
import threading
import time
from contextlib import contextmanager
from hashlib import sha256
from pathlib import Path
from types import SimpleNamespace

from msgspec.structs import replace
from worlds.channel_members import HOST
from worlds.channels import Cluster
from worlds.forwarding import send_terms
from worlds.homely import PASS
from worlds.paper_money import PaperNode
from worlds.wire import Envelope

from assent._client.channels.news_line import news_line
from assent._client.channels.payments.intake import CHANNEL_INTAKE
from assent._client.channels.payments.orders import channel_order
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.datadir.stamps import log_stamp
from assent._client.payments.authority import Authority
from assent._client.payments.order import Order
from assent._client.payments.programs.accepting import Submission, accept
from assent._client.session import ClientSession
from assent._client.stops.tagging import Tagger
from assent._client.syncing.state import KnownWallet, open_wallet
from assent.cli.commands import run
from assent.events import ignore
from assent.service.channels import worker_for
from cluster.features.channels.protocol.clients.payments import News
from cluster.io.storage.datadir import DataDir
from cluster.io.transport.connector import LinkState
from cluster.io.transport.links import Arrived
from cluster.process.party import Party, opened, public_file
from cluster.protocol.board.board import Board
from cluster.protocol.board.statements import statement_id
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import encode, seal_message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.board import STATEMENT
from cluster.protocol.records.client.payments import Origin, PaymentKind
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.table import read
from cluster.protocol.roster.public_part import read_public_part, write_public_part
from lightning import values
from taproot import Network

_WITH_KEYS = ("pay", "cancel", "bump", "invoice")


class Hosted(Cluster):
    """`lie(news)` returns what the host tells the client instead, or None for silence. `user` is that client."""

    user = "client"

    def __init__(self, *args, **options):
        self.inboxes, self.lie = [], None
        super().__init__(*args, **options)

    def deliver(self, envelope):
        if self.inboxes and envelope.addressee == self.user:
            told = self._lied(envelope) if self.lie and envelope.kind is Kind.CHANNEL_NEWS else envelope
            sender = self.seats[envelope.sender].identity.public
            for inbox in self.inboxes if told else ():
                inbox.append(Arrived(sender, told.letter, told.signature))
        super().deliver(envelope)

    def _lied(self, envelope):
        message = self._open(envelope)
        news = self.lie(values.decode(message.body.payload, News))
        body = news and ChannelPayload(values.encode(news))
        return body and seal_message(message.header, body, self.seats[envelope.sender].identity)


class _Link:
    """Stands in for a client's endpoints and links."""

    state = LinkState.CONNECTED

    def __init__(self, cluster, coordinator=HOST):
        self.cluster, self.inbox = cluster, []
        self._coordinator = coordinator

    def connected(self):
        return self.cluster.seats[self._coordinator].machine is not None

    def is_dialling(self):
        return False

    def receive(self):
        arrived, self.inbox[:] = list(self.inbox), []
        return arrived

    def send(self, addressee, letter, signature):
        self.cluster.deliver(Envelope(self.cluster.user, self.cluster._by_key[addressee], letter, signature))
        return True

    def close(self):
        self.cluster.inboxes = [inbox for inbox in self.cluster.inboxes if inbox is not self.inbox]


def lay_down(root, patch, kind=Hosted):
    """Return a cluster with a wallet `vault` and, given a book, an open channel. Write its client to `root`/made."""
    cluster = kind()
    cluster.savings = cluster.make_wallet(1)
    if cluster.books:
        send_terms(cluster.accept())
    lay_down_client(cluster, cluster.user, root, patch)
    return cluster


def lay_down_client(cluster, name, root, patch):
    """Stop a simulated client, and write its data directory to `root`/made."""
    cluster.stop(name)
    patch.chdir(root)
    (root / "pass").write_text("correct horse\n")
    (root / "pass").chmod(0o600)
    who = "--role", "client", "--name", name, "--network", cluster.network
    assert run(["init", *who, "--datadir", "made", "--kdf-memory", "19", *PASS]) == 0
    datadir = DataDir(root / "made", cluster.network)
    if cluster.network == "mainnet":
        config = datadir.path / "config.yaml"
        config.write_text(config.read_text().replace("allow_mainnet: false", "") + "allow_mainnet: true\n")
    [entry] = (each for each in cluster.roster.clients if each.name == name)
    part = replace(
        read_public_part(public_file(datadir).read_bytes()),
        identity=entry.identity,
        transport=entry.transport,
    )
    public_file(datadir).write_bytes(write_public_part(part, cluster.seats[name].identity))
    with opened(datadir, "client") as party:
        party.append_records(RosterRecord(cluster.now.wall_ms, encode(cluster.roster)))
        party.store.append(cluster.seats["client"].disk)


def keys_of(cluster, name):
    identity = cluster.seats[name].identity
    return SimpleNamespace(
        identity=lambda: identity,
        transport=lambda: SimpleNamespace(secret=b""),
        state_store_key=lambda purpose: sha256(identity.public + purpose.encode()).digest(),
    )


class Purse:
    """A new copy of the client. Call it to run a command and get the JSON result; `said` holds stderr."""

    def __init__(self, cluster, root, patch, capsys):
        patch.chdir(root)
        shutil.rmtree("client", ignore_errors=True)
        shutil.copytree("made", "client")
        self.cluster, self.capsys, self.datadir = cluster, capsys, DataDir(root / "client", cluster.network)
        self.node, self.said, self.out = PaperNode(1), "", ""
        self.keys = keys_of(cluster, cluster.user)
        patch.setattr(Party, "keys", lambda party, seed: self.keys)
        patch.setattr("assent.cli.common.call.Call.unlock", lambda call, datadir: None)
        patch.setattr("assent._client.syncing.state.connect_backends", lambda *what: self.node)
        self._forget_earlier_tests(patch)
        self._patch_links(patch)
        self._patch_clock(patch)

    def _forget_earlier_tests(self, patch):
        """Keep the keys and stops of tests that shared the cluster from making this copy a restored client."""
        test = os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" ")[0]
        if getattr(self.cluster, "test", None) == test:
            return
        self.cluster.test, tagger, is_wanted = test, Tagger(test.encode()), Board._is_wanted
        disks = (self.cluster.seats[name].disk for name in self.cluster.node_names)
        earlier = {statement_id(read(it).signed) for disk in disks for it in disk if it.kind == STATEMENT}

        def is_of_this_test(board, statement, key, now):
            is_earlier = board.role == "client" and statement.author == board.me and key in earlier
            return not is_earlier and is_wanted(board, statement, key, now)

        patch.setattr(Tagger, "of", lambda keys: tagger)
        patch.setattr(Board, "_is_wanted", is_of_this_test)

    def _patch_links(self, patch):
        cluster = self.cluster

        def endpoint(address, transport, secret, socks):
            names = {entry.transport: entry.name for entry in cluster.roster.coordinators}
            return _Link(cluster, names.get(transport, HOST))

        def links(endpoints):
            link = next(iter(endpoints.values()))
            cluster.inboxes.append(link.inbox)
            return link

        def poll(driver, wake, control):
            cluster.run(lambda: driver._links.inbox, ms=driver._poll_timeout_ms())

        patch.setattr("cluster.process.device_connection.NodeEndpoint", endpoint)
        patch.setattr("cluster.process.device_connection.NodeLinks", links)
        patch.setattr("cluster.process.driver.Driver._poll", poll)

    def _patch_clock(self, patch):
        cluster = self.cluster
        patch.setattr(time, "time", lambda: cluster.now.wall_ms / 1000)
        patch.setattr(time, "time_ns", lambda: cluster.now.wall_ms * 10**6)
        patch.setattr(time, "monotonic", lambda: cluster.now.monotonic_ms / 1000)
        patch.setattr(time, "monotonic_ns", lambda: cluster.now.monotonic_ms * 10**6)
        patch.setattr("assent._client.datadir.file_watch._open_inotify", lambda libc: -1)
        patch.setattr(time, "sleep", self._sleep)

    def _sleep(self, seconds):
        """Let the cluster's time pass. The uploader really sleeps, since only one thread may run the cluster."""
        if threading.current_thread().name == "state store":
            threading.Event().wait(seconds)
        else:
            self.cluster.run(ms=math.ceil(1000 * seconds))

    def __call__(self, *words, fails=0):
        return json.loads(self.printed(*words, "--json", fails=fails))

    def printed(self, *words, fails=0):
        self.capsys.readouterr()
        code = run([*words, "--datadir", "client", *(PASS if words[0] in _WITH_KEYS else ())])
        self.out, self.said = self.capsys.readouterr()
        assert code == fails, (self.out, self.said)
        return self.out

    def lose_database(self):
        for file in Path("client/regtest").glob("coins-*"):
            file.unlink()

    @contextmanager
    def opened(self):
        """Yield the unlocked client and its channel wallet."""
        with opened(self.datadir, "client") as party:
            client = ClientSession(ignore, party, self.keys, wallets_of_client(party))
            known = KnownWallet.of(wallet_of(client.book, "channels"))
            with open_wallet(ignore, self.datadir, known, party) as wallet:
                yield client, wallet

    def queue(self, invoices, token=None, max_fee_msat=None):
        """Submit invoices, given by key, as the HTTP API does."""
        origin = Origin.TERMINAL if token is None else Origin.TOKEN
        orders = [
            channel_order(
                Order(PaymentKind.INVOICE, key=key, origin=origin), text, Network.REGTEST, max_fee_msat
            )
            for key, text in (invoices.items() if isinstance(invoices, dict) else invoices)
        ]
        with self.opened() as (client, wallet):
            authority = Authority.of(client, wallet.ledger.wallet_id)
            return accept(wallet, authority, [Submission(order, token) for order in orders], CHANNEL_INTAKE)

    def serve(self, until, ms=30_000):
        """Run the wallet service's worker until `until(wallet)` is true. It steps only when its thread would wake."""
        end_ms = self.cluster.now.monotonic_ms + ms
        with self.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
            worker = worker_for(client, wallet, line)
            inbox, files, until_s, self.rounds = self.cluster.inboxes[-1], None, 0.0, 0
            while not until(wallet):
                assert self.cluster.now.monotonic_ms < end_ms
                self.cluster.run(ms=30)
                before, files = files, (log_stamp(self.datadir), wallet.book.version())
                if inbox or files != before or time.monotonic() >= until_s:
                    worker.step()
                    until_s, self.rounds = worker.rests_until(), self.rounds + 1
