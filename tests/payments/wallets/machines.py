"""Real nodes, a real host and a real client, with a savings wallet and an open channel, on a simulated clock."""

import json
from contextlib import ExitStack, contextmanager

from payments.bitcoin import Bitcoin
from worlds.channel_changes import Changing
from worlds.channel_client import Hosted, Purse
from worlds.channel_members import Nodes, made
from worlds.homely import PASS
from worlds.paper_queue import script_of
from worlds.spends import RESCUE

from assent._client.channels.news_line import news_line
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.retrying import ServiceTrouble
from assent._client.session import ClientSession
from assent._client.settings.service_config import ServiceConfig
from assent._client.syncing.state import KnownWallet, open_wallet
from assent._device.renewal.client_key import pass_on_everything
from assent._device.renewal.companions import share_roster_store, write_keys
from assent.cli.commands import run
from assent.events import ignore
from assent.service.channels import ChannelWorker
from assent.service.requests import OpenRequests
from assent.service.status import StatusBoard
from assent.service.worker import WalletWorker
from cluster.process.party import opened
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.statements import Member
from cluster.protocol.requests.subject import request_number
from cluster.signer.node.owner_commands import Answer, BackupShown

SAVINGS, SUCCESSOR, CHANNELS = "vault", "vault-2", "channels"
FORBIDDEN, RESERVE_INDEX = script_of(666), 9
POLICY = f"""\
schema: 1
name: savings
network: regtest
lists: {{forbidden: ["script:{FORBIDDEN.hex()}"]}}
coins: {{frozen: [own/0/{RESERVE_INDEX}]}}
limits:
  fee: {{max: 500_000sat, max_share: unlimited}}
  amount: {{sent: unlimited}}
  velocity: unlimited
deny:
  - {{name: forbidden, when: {{pays_any: forbidden}}}}
tiers:
  - {{name: small, when: {{pays_only: anyone, sent_up_to: 50_000sat}}, then: approve}}
  - {{name: large, when: {{pays_only: anyone}}, then: ask}}
rescue: {{to: "script:{RESCUE.hex()}", fee: 500_000sat}}
"""
"""The policy of the savings and their successor. The channel wallet has the ready one."""


class _Founders(Nodes):
    def adopt(self, name, policy):
        super().adopt(name, POLICY)


class Signers(Hosted, Changing):
    """The nodes, the host and the peer. `oracle` sees every step and message, and `attend` runs between them."""

    oracle = attend = None

    def _made(self, t, n):
        return made(t, n, _Founders)

    def perform(self, name, step):
        if self.oracle is not None:
            self.oracle.see_step(name, step)
        super().perform(name, step)

    def deliver(self, envelope):
        if self.oracle is not None:
            self.oracle.delivered = envelope
            if envelope.sender in self.clients:
                self.oracle.see_request(envelope)
        super().deliver(envelope)

    def step(self):
        super().step()
        if self.attend is not None:
            self.attend()

    def is_on(self, name):
        return self.seats[name].machine is not None

    def answer_all(self, names, *, yes=True, about=lambda request_id: True):
        """Let the owners of these nodes answer the open questions about payments."""
        for name in filter(self.is_on, names):
            for question in self.node(name).signing.verdicts.questions(self.now.wall_ms):
                if about(question.subject):
                    self.answer(name, Answer(question.subject, yes, request_number(question.subject)))

    def accept_wallets(self):
        """Let all owners approve each proposed wallet, and confirm its backup."""
        for name in self.node_names:
            keygen = self.node(name).keygen
            for subject, plan in list(keygen.plans.items()):
                if plan.stage == "proposed":
                    self.answer(name, Answer(subject, True))
                elif plan.stage == "made":
                    wallet = keygen.wallets[plan.charter.wallet_id]
                    self.answer(name, BackupShown(wallet.wallet_id, wallet.acknowledgement))

    @property
    def wallets(self):
        """The wallets by name."""
        return {wallet.charter.name: wallet for wallet in self.node("node0").keygen.wallets.values()}


class Client(Purse):
    """The client's computer: its terminal, and its wallet service."""

    def __init__(self, cluster, root, patch, capsys):
        super().__init__(cluster, root, patch, capsys)
        self.node = Bitcoin()

    def type(self, *words):
        """Run a command, which may fail but not crash, and return its JSON."""
        self.capsys.readouterr()
        unlock = () if words[0] in {"balance", "payments", "service"} else PASS
        code = run([*words, "--datadir", "client", "--json", "--debug", *unlock])
        out, self.said = self.capsys.readouterr()
        assert code != 1, f"crash: {self.said}"
        return json.loads(out)

    @contextmanager
    def opened(self, name=CHANNELS, progress=ignore):
        """Yield the unlocked client and one of its wallets."""
        with opened(self.datadir, "client") as party:
            client = ClientSession(ignore, party, self.keys, wallets_of_client(party))
            with open_wallet(
                progress, self.datadir, KnownWallet.of(wallet_of(client.book, name)), party
            ) as wallet:
                yield client, wallet

    def run_service(self, rounds):
        """Run the workers of all wallets, and return the troubles that they report."""
        events, steps = [], []
        board = StatusBoard(events.append)
        board.start_check.expect(wallet.wallet_id for wallet in self.wallets.values())
        requests = OpenRequests(events.append, self.datadir, self.keys)
        with ExitStack() as stack:
            stack.callback(requests._call, requests._disconnect)
            for name in self.wallets:
                client, wallet = stack.enter_context(self.opened(name, board.report))
                if name == CHANNELS:
                    line = stack.enter_context(news_line(client, wallet.known.wallet))
                    steps.append(
                        ChannelWorker(client, wallet, line, is_checking=board.start_check.is_running).step
                    )
                worker = WalletWorker(client, wallet, requests, ServiceConfig(batch_every_s=0))
                steps.append(lambda worker=worker: worker.has_work() and worker.step())
            for _ in range(rounds):
                self.between_rounds()
                requests._call(requests._poll)
                for step in steps:
                    step()
                self.cluster.run(ms=100)
        return [event for event in events if isinstance(event, ServiceTrouble)]

    @property
    def wallets(self):
        return self.cluster.wallets

    def between_rounds(self):
        """Do what the service's other threads would."""

    def take_new_words(self):
        """Replace the client in the roster, and change its keys as `member replace --new-words` does."""
        cluster, seed = self.cluster, Seed(self.cluster.entropy())
        keys, old = seed.keys("regtest"), cluster.key("client")
        member = Member("client", "client", keys.identity().public, keys.transport().public, replaces=old)
        cluster._by_key[member.identity] = "client"
        proposal_id = cluster.propose_members("node0", cluster.edits(member))
        cluster.vote(proposal_id, "node1")
        assert cluster.run(
            lambda: all(cluster.roster_store(n).linked(proposal_id) for n in cluster.node_names)
        )
        with opened(self.datadir) as party:
            share_roster_store(cluster.roster_store("node0"), party)
            pass_on_everything(party, self.keys, keys)
            write_keys(party, member, seed, self.datadir.seed_file.read_bytes())
        self.keys, cluster.seats["client"].identity = keys, keys.identity()
        cluster._senders.pop("client", None)
        cluster.wait(lambda: cluster.hosted().parts.log.is_working and cluster.connection is not None)
