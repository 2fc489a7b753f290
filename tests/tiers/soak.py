"""The settings of the tier `soak`. To give one another value, in any tier, set its variable.

Each is sized so that a sixteenth of the soak takes under 20 minutes on two cores.
"""

from datetime import date
from pathlib import Path

LAST_RELEASE = Path(__file__).parents[2] / "build" / "releases" / "15"
"""Where `make releases` installs it."""

LONG = {
    "ASSENT_API_EXAMPLES": "500",  # Schemathesis' requests to each HTTP route
    "ASSENT_BOARD_HISTORIES": "2000",  # in which somebody says no
    "ASSENT_CHANNEL_HISTORIES": "100",  # whose export and balance must add up
    "ASSENT_COMPANY_HISTORIES": "300",
    "ASSENT_CHANNEL_KILLS": "10",  # kills in each stage with lnd; `all` is about 750, and `all:2/8` an eighth of them
    "ASSENT_CHANNEL_RECONNECTIONS": "1000",  # by lnd
    "ASSENT_SELLER_SEEDS": "1-100",  # a seller's faults
    "ASSENT_CHANNEL_SEEDS": "1-200",  # simulated channels
    "ASSENT_COMPOSE": "1",  # the commands of the Compose file
    "ASSENT_CRASH_MATRIX": "full",  # a kill of every process at every moment
    "ASSENT_DAMAGES": "1000",  # damaged record logs
    "ASSENT_FUZZ_ROUNDS": "150",  # for each parser
    "ASSENT_HISTORIES": "1000",  # of a node's records and of the wallet database
    "ASSENT_HOSTILE_CLIENTS": "30",  # for each ready set-up
    "ASSENT_HYPOTHESIS": "long",  # more examples, and new ones in each run
    "ASSENT_KILL_REQUESTS": "1000",  # signed while processes are killed
    "ASSENT_LARGE_RECOVERY": "1",  # after many changes of members
    "ASSENT_LND_PAYMENTS": "all",  # a cut at every message, a whole grant, and closes with open HTLCs
    "ASSENT_LND_RECOVERY": "all",  # restored and replaced members, a new host, lost records, oracles and monitoring
    "ASSENT_LOSSES": "all",  # every loss with every kind of wallet and every ready set-up
    "ASSENT_MEMBER_CHANGES": "all",  # of a channel wallet: twice, after a loss, and with a restart at each stage
    "ASSENT_PAYER_RESTARTS": "all",  # of the host, at every message of a payment that needs a second route
    "ASSENT_PAYMENT_HISTORIES": "2000",
    "ASSENT_WALLET_HISTORIES": "300",
    "ASSENT_PHONE_NEWCOMER": "1",  # a phone joins a running cluster
    "ASSENT_PROOFS": "100000",  # altered proofs of blocks and swaps
    "ASSENT_SCREEN_SEEDS": "2-150",  # lives of each ready set-up, whose screens must be true
    "ASSENT_SIM_SEEDS": "1-1000,100001-100300,200001-200300",  # plain, with roster changes, with changes of nodes
    "ASSENT_STORIES": "all",  # every set of nodes, scheme and quorum, and a phone's whole life in WebKit
    "ASSENT_STORM_LETTERS": "50000",  # hostile messages
    "ASSENT_UPGRADE": "1",  # of the policies of every release's devices
    "ASSENT_WAITING": "500",  # payments that wait for approval through a restart, and through a freeze
    "ASSENT_WALLETS": "1000",  # for coin selection
    "ASSENT_WITHDRAWALS": "1000",  # over HTTP, while each process is killed twice, and through a takeover
}


def seeds():
    """Return the seeds of the random tests. They change daily, so that each soak tries new inputs."""
    names = ("ASSENT_FUZZ_SEED", "ASSENT_PAYMENT_SEED", "ASSENT_WITHDRAWAL_SEED")
    return dict.fromkeys(names, f"{date.today():%y%m%d}000")


def settings():
    """Return the long settings, and ASSENT_LAST_RELEASE if that is installed."""
    release = {"ASSENT_LAST_RELEASE": str(LAST_RELEASE / ".venv/bin/assent")}
    return LONG | seeds() | (release if (LAST_RELEASE / "ready").exists() else {})
