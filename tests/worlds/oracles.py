"""A world in which some nodes have a chain backend and are oracles, and the last node believes them."""

from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import STRANGER, payment

from cluster.features.oracles.signer.coin_oracle import CoinOracle
from cluster.features.oracles.signer.part import oracles_of
from cluster.protocol.oracles.statements import backend_tag
from cluster.signer.judge.chain_report import ChainReport, WalletOnChain
from curve import SecretScalar, tagged_hash
from policy.judging.facts import CoinFacts
from taproot import read_spend

DAY_MS = 86_400_000

TENTH = """\
schema: 1
name: tenth
network: regtest
{chain}
limits:
  fee: {{max: 5_000sat, max_share: unlimited}}
  amount: {{sent: unlimited}}
  velocity: unlimited
tiers:
  - name: large
    when: {{balance_share_above: 10%}}
    then: ask
  - name: small
    when: {{pays_only: anyone}}
    then: approve
"""
"""Asks the owner above a tenth of the balance."""

DEEP = """\
schema: 1
name: deep
network: regtest
{chain}
limits:
  fee: {{max: 5_000sat, max_share: unlimited}}
  amount: {{sent: unlimited, keep: 50_000sat}}
  velocity: unlimited
tiers:
  - name: confirmed
    when: {{pays_only: anyone}}
    limits: {{confirmations: 6}}
    then: approve
"""
"""Keeps 50,000 sat, and spends only coins with six confirmations."""


def oracle_secret(name):
    return SecretScalar.from_bytes(tagged_hash("test/oracle", name.encode()))


def oracle_key(name):
    return oracle_secret(name).point().xonly()


def chain_section(names, need, use="statements"):
    """Return a profile's `chain:` line for the oracles with these names."""
    oracles = ", ".join(f"{name}: '{oracle_key(name).hex()}'" for name in names)
    return f"chain: {{oracles: {{{oracles}}}, need: {need}, use: {use}}}"


def report_of(wallet, psbts, now_ms, height=1_000, confirmations=6, more_sats=0, spent=()):
    """Return a backend's report in which the inputs of `psbts` are confirmed. `more_sats` is in other coins.

    Blocks have spent the inputs of the PSBTs `spent`.
    """
    inputs = [coin for psbt in psbts for coin in read_spend(psbt, wallet.public).inputs]
    outputs = {coin.outpoint: (coin.script_pubkey, coin.amount_sats) for coin in inputs}
    mined_ms = (now_ms // DAY_MS - 1) * DAY_MS  # the same in reports that are made one after another
    coins = dict.fromkeys(outputs, CoinFacts(height - confirmations + 1, mined_ms))
    gone = frozenset(coin.outpoint for psbt in spent for coin in read_spend(psbt, wallet.public).inputs)
    held = WalletOnChain(more_sats + sum(sats for _, sats in outputs.values()), coins, (), outputs, gone)
    wallets = {wallet.wallet_id: held}
    return ChainReport("a node", height, b"\x11" * 32, now_ms, wallets, sixth_ms=now_ms - 3_000_000)


class OracleWorld(PolicedWorld):
    """Every node must sign. `asker` has `policy` and no backend; the others are oracles and approve at once.

    An oracle is silent until `tell` gives it a report, and while it has an entry in `troubles`.
    """

    def __init__(self, policy=DEEP, oracles=3, need=2, use="statements", **options):
        self.oracle_names = [f"node{i}" for i in range(oracles)]
        self.asker, self.oracles, self.troubles = f"node{oracles}", {}, {}
        super().__init__(FRIENDS, oracles + 1, oracles + 1, **options)
        self.wallet = self.make_wallet()
        self.adopt(self.asker, policy.format(chain=chain_section(self.oracle_names, need, use)))
        self.restart(self.asker)
        self.run(ms=6_000)

    def restart(self, name):
        super().restart(name)
        if name in self.oracle_names:
            self.oracles[name] = CoinOracle(
                self.node(name), oracle_secret(name), lambda: self.troubles.get(name, ""), [backend_tag(name)]
            )

    def tell(self, *psbts, to=(), **chain):
        """Have the backends of the oracles `to`, or of all, report the inputs of `psbts`; see `report_of`."""
        report = report_of(self.wallet, psbts, self.now.wall_ms, **chain)
        for name in to or self.oracle_names:
            self.perform(name, self.node(name).receive_chain(report, self.clock(name), self.entropy()))

    def pay(self, label="a", amount_sats=20_000, coins=1):
        return payment(self.wallet, script=STRANGER, amount_sats=amount_sats, label=label, coins=coins)

    def ask(self, psbt, ms=12_000):
        """Request a signature, and run until it exists, is refused, or `ms` have passed."""
        view = self.request(self.wallet, psbt)
        self.run(lambda: view.final is not None or view.state == "refused", ms=ms)
        return view

    def judgement(self, view):
        """Return the asker's current judgement of a request."""
        return self.node(self.asker).ticket(view.subject.request_id).judgement

    def status(self):
        """Return the asker's `ViewStatus`."""
        return next(oracles_of(self.node(self.asker)).status(self.clock(self.asker)))
