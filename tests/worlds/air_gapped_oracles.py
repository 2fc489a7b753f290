"""A world with three oracle nodes and an air-gapped signer that needs two of them."""

from worlds.air_gapped import SafeWorld, body, forged
from worlds.oracles import DEEP, OracleWorld, chain_section, oracle_secret

from cluster.features.airgap.device.envelope import BundleEnvelope, unwrap, wrap
from cluster.features.oracles.signer.coin_oracle import CoinOracle
from cluster.protocol.oracles.bundled import answers_in, grouped

SIGNER = "node3"


def answers(bundle):
    return list(answers_in(body(unwrap(bundle).bundle).coin_statements))


class SafeOracleWorld(SafeWorld):
    """Every node must sign. The oracles are silent until `tell`, as in `OracleWorld`."""

    tell, pay = OracleWorld.tell, OracleWorld.pay
    oracle_names = ("node0", "node1", "node2")

    def __init__(self, policy=DEEP, use="statements"):
        self.troubles, self.oracles = {}, {}
        super().__init__(4, 4, safe=policy.format(chain=chain_section(self.oracle_names, 2, use)))
        self.with_wallet()

    def restart(self, name):
        super().restart(name)
        if name in self.oracle_names:
            self.oracles[name] = CoinOracle(
                self.node(name), oracle_secret(name), lambda: self.troubles.get(name, "")
            )

    def told_and_asked(self, *others, **chain):
        """Report a new payment's coin, and those of the PSBTs `others`, as confirmed. Request that payment."""
        psbt = self.pay(self.entropy().hex())
        self.tell(psbt, *others, **chain)
        return self.asks(psbt)

    def shows(self, bundle):
        """Let the signer read a bundle. Return its answer and its screen."""
        self.keepers[SIGNER].screen.clear()
        return self.visit(bundle), "\n".join(self.keepers[SIGNER].screen)

    def repacked(self, bundle, new_answers):
        """Return the bundle as a coordinator would sign it with other statements."""
        signed = forged(self, unwrap(bundle).bundle, coin_statements=tuple(grouped(new_answers)))
        return wrap(BundleEnvelope(signed))
