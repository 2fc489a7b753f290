"""Records `company-15.tar.gz`, in a checkout of release 15 (README.md)."""

import signal
from pathlib import Path
from tempfile import TemporaryDirectory

from e2e.warm import WarmCluster
from recording import pack
from worlds.ports import free_port
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.errors import Waiting
from cluster.protocol.wallets.backup import read_backup
from taproot import Coin, Network, OutPoint, Payment, WalletPath, build_psbt, script_to_address

PORT = 29_853
NODES = ("home", "office", "shop")
TREASURERS = ("ann", "ben", "cara", "dave")
NAMES = ("supplier", "acme", "vetoed", "gym", "club", "stranger")
PAYEES = {
    name: str(script_to_address(b"\0\x14" + name.encode().ljust(20), Network.REGTEST)) for name in NAMES
}
POLICY = f"""\
schema: 1
name: company
network: regtest
lists:
  suppliers: [{PAYEES["supplier"]}]
  subscriptions: [{PAYEES["gym"]}, {PAYEES["club"]}]
limits:
  amount: {{sent: 0.2btc}}
  fee: {{max: 50_000sat, max_rate: 100sat/vB, max_share: 10%}}
  velocity: unlimited
tiers:
  - {{name: usual, when: {{pays_only: [suppliers, own], sent_up_to: 1_000_000sat}}, then: approve}}
  - {{name: granted, when: {{pays_only: [subscriptions]}}, then: grant}}
  - {{name: others, when: {{pays_only: anyone}}, then: {{ask: {{people: {{treasurer: 2}}}}}}}}
change: {{people: {{treasurer: 2}}, cooldown: 48h, payees: suppliers, amounts: true}}
"""

SHOWN = ("status", "pending", "policy changes", "member list", "grant list")
"""The commands whose answers are stored."""

PAYMENTS = {
    "usual": ("savings", "supplier", 100_000),
    "rejected": ("savings", "stranger", 110_000),
    "half-approved": ("savings", "stranger", 120_000),
    "to-acme": ("savings", "acme", 130_000),
    "to-vetoed": ("savings", "vetoed", 140_000),
    "larger": ("savings", "supplier", 2_000_000),
    "frozen-here": ("cold", "supplier", 150_000),
    "frozen-everywhere": ("vault", "supplier", 160_000),
    "granted": ("savings", "gym", 170_000),
    "revoked": ("savings", "club", 180_000),
}
"""The wallet, payee and sats of each PSBT. The recorder asks only for the first three."""


class Company(WarmCluster):
    def told(self, name, *words):
        return self.run(name, *words, passphrase=True).need()

    def waits(self, name, *words):
        done = self.run(name, *words, passphrase=True)
        assert done.code == Waiting.exit_code, done
        return done.facts

    def answers(self, name, command, subject):
        """Approve or refuse as soon as this approver has the subject."""
        words = (command, subject, "--yes") if command == "approve" else (command, subject)
        runs = []
        eventually(lambda: runs.append(self.run(name, *words, passphrase=True)) or not runs[-1].code, runs)

    def asks(self, payment):
        """Request a payment that needs the treasurers, and return its id."""
        self.waits(CLIENT, *signing(self, payment), "--timeout", "1s")
        return self.request_of(PAYMENTS[payment][2])

    def request_of(self, sats):
        def look():
            requests = self.told("ann", "requests")["requests"]
            return [each["id"] for each in requests if f"'amount_sats': {sats}" in str(each)]

        return eventually(look)[0]


def signing(company, payment):
    return "sign", str(company.root / f"{payment}.psbt"), "--wallet", PAYMENTS[payment][0], "--tx"


def set_up(company):
    company.create()
    company.accept_roster()
    company.start(COORDINATOR, *NODES)
    for wallet in ("savings", "cold", "vault"):
        company.make_wallet(wallet, 3 if wallet == "cold" else 2)
    for name, (wallet, payee, sats) in PAYMENTS.items():
        public = read_backup((company.root / f"home.{wallet}.json").read_bytes())[1].public
        coin = Coin(OutPoint(name.encode().ljust(32), 0), 50_000_000, WalletPath(0, 0))
        payments = [Payment.to_address(PAYEES[payee], sats, Network.REGTEST)]
        psbt = build_psbt(public, coins=[coin], payments=payments, fee_sats=1_000, change=WalletPath(1, 0))
        (company.root / f"{name}.psbt").write_bytes(psbt)
    for node in NODES:
        eventually(lambda node=node: not company.ask(node, {"do": "status"})["clock_in_doubt"])
    company.told(CLIENT, *signing(company, "usual"))


def leave_payments(company):
    """Leave a payment that ann has rejected, and two that she has approved, of which one is withdrawn."""
    requests = {payment: company.asks(payment) for payment in ("rejected", "half-approved")}
    company.answers("ann", "refuse", requests["rejected"])
    company.answers("ann", "approve", requests["half-approved"])
    chain_port = free_port()
    with (company.root / "chain.log").open("ab") as log:
        words = company.words(CLIENT, "regtest", "--wallet", "savings", "--port", str(chain_port))
        chain = company._opened(words, log)
    try:
        assert chain.stdout.readline(), "assent regtest did not start"
        paying = ("pay", PAYEES["stranger"], "190000sat", "--wallet", "savings", "--fee", "2sat/vB")
        company.waits(CLIENT, *paying, "--key", "withdrawn", "--wait", "1s")
        requests["withdrawn"] = company.request_of(190_000)
        company.answers("ann", "approve", requests["withdrawn"])
        company.told(CLIENT, "cancel", "withdrawn", "--wallet", "savings")
    finally:
        chain.send_signal(signal.SIGINT)
        chain.wait()
    return {"requests": requests, "chain_port": chain_port}


def leave_grants(company):
    """Grant the gym and the club on every node, and revoke the club's grants."""
    for node in NODES:
        for payee in ("gym", "club"):
            terms = ("--to", PAYEES[payee], "--sum", "1_000_000sat", "--payments", "4", "--for", "300d")
            grant = company.told(node, "grant", "make", "--wallet", "savings", *terms)
        company.run(node, "grant", "revoke", grant["id"]).need()


def leave_tokens(company):
    tokens = {
        name: company.told(CLIENT, "token", "create", name, "--scope", "read")["token"]
        for name in ("valid", "revoked")
    }
    company.told(CLIENT, "token", "revoke", "revoked")
    return tokens


def leave_changes(company):
    """Leave proposals that lack only their cooldown. Cara vetoes those whose names say so."""

    def policy(node, amount):
        file = company.root / f"{node}.looser.yaml"
        file.write_text(POLICY.replace("sent: 0.2btc", f"sent: {amount}"))
        return company.waits(node, "policy", "set", str(file))

    def payee(name):
        return company.waits(
            "home", "policy", "allow", PAYEES[name], "--name", name, "--yes", "--timeout", "1s"
        )

    proposals = {
        "vetoed-policy": lambda: policy("office", "0.4btc"),
        "vetoed-payee": lambda: payee("vetoed"),
        "policy": lambda: policy("shop", "0.3btc"),
        "payee": lambda: payee("acme"),
        "amounts": lambda: company.waits(
            "home", "policy", "amounts", "usual=3_000_000sat", "--wallet", "savings", "--yes"
        ),
    }
    ids = {}
    for name, propose in proposals.items():
        proposed = propose()
        ids[name] = (proposed.get("proposal") or proposed.get("change") or proposed)["id"]
        for treasurer in ("ann", "ben"):
            company.answers(treasurer, "approve", ids[name])
        if name.startswith("vetoed"):
            company.answers("cara", "refuse", ids[name])
    return ids


def leave_stops(company):
    """Freeze `cold` at home and `vault` from the office, and suspend dave and the client `till` on every node."""
    company.told("home", "freeze", "--wallet", "cold")
    company.told("office", "freeze", "--wallet", "vault", "--everywhere", "--for", "24h")
    company.told("office", "thaw", "--wallet", "vault", "--yes")
    for node in NODES:
        company.told(node, "member", "suspend", "dave", "till")


def main():
    endpoint = f"tcp://127.0.0.1:{PORT}"
    people = dict.fromkeys(TREASURERS, ("treasurer",))
    # A folder in /tmp keeps the paths of control sockets short.
    with TemporaryDirectory(dir="/tmp") as scratch:
        root = Path(scratch) / "company-15"
        profiles = dict.fromkeys(NODES, POLICY)
        with Company(root, profiles, 19, people=people, clients=["till"], endpoint=endpoint) as company:
            set_up(company)
            facts = {"endpoint": endpoint, "payees": PAYEES, "payments": PAYMENTS, **leave_payments(company)}
            leave_grants(company)
            facts |= {"tokens": leave_tokens(company), "changes": leave_changes(company)}
            leave_stops(company)
            facts["said"] = {
                node: {command: company.run(node, *command.split()).facts for command in SHOWN}
                for node in NODES
            }
        pack(root, facts)


if __name__ == "__main__":
    main()
