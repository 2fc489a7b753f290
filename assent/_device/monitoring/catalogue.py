"""The metrics that Assent offers. Their names, labels and meanings do not change.

Every metric has the labels `role` and `name`, which is the party's name in the roster.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

__all__ = ["BY_REPORTER", "METRICS", "PREFIX", "Metric", "Sample"]

PREFIX = "assent_"


class Metric(NamedTuple):
    """A metric's description, and its labels besides `role` and `name`. A name that ends in `_total` is a counter's."""

    help: str
    labels: tuple[str, ...] = ()


class Sample(NamedTuple):
    """One value of the metric with this name in `METRICS`. `labels` has a value for each of the metric's labels."""

    metric: str
    value: float
    labels: tuple[str, ...] = ()


BY_REPORTER: Mapping[str, Mapping[str, Metric]] = {
    "Every process": {
        "info": Metric(
            "Always 1. The version is that of the installation that reports.", ("version", "network")
        ),
        "up": Metric("1 if the process answers on its control socket."),
        "required": Metric("1 if the process should run, and 0 for a wallet service that is optional."),
        "healthy": Metric("1 if the health check finds nothing wrong."),
        "unhealthy_reason": Metric("1 for each reason that the health check gives.", ("code",)),
    },
    "Nodes and coordinators": {
        "peers_connected": Metric("Nodes that a coordinator reaches, or other nodes that a node hears."),
        "peer_up": Metric("1 if this node counts among the connected peers.", ("peer",)),
        "wallet_threshold": Metric("Nodes that must sign a payment.", ("wallet",)),
        "requests_open": Metric("Signing requests that have not ended."),
        "requests": Metric("Signing requests of all time, by their present state.", ("state",)),
        "records": Metric("Records in the record log."),
        "invalid_messages_total": Metric("Messages since the start that show a faulty sender."),
    },
    "Nodes": {
        "verdicts_total": Metric("Verdicts since the start; a changed verdict counts again.", ("decision",)),
        "peer_missing": Metric(
            "1 if a computer that this node has heard is silent for ten minutes, unless it has a spare's policy.",
            ("peer",),
        ),
        "approvals_pending": Metric("Requests, wallets and policy changes that wait for the node's owner."),
        "policies": Metric("Active policies. Without one, the node refuses everything."),
        "frozen": Metric("1 if spending from the wallet is blocked at this node.", ("wallet",)),
        "drill_due": Metric("1 if the wallet's key shares are due for a test signature.", ("wallet",)),
        "clock_in_doubt": Metric("1 if the node does not trust its clock, so that budgets do not refill."),
        "quarantined": Metric("1 if the node signs nothing because its data seems to be an old copy."),
        "rollback_unproven": Metric(
            "1 until the anchor or the peers confirm that the node's data is the latest."
        ),
        "alarm": Metric(
            "1 for each alarm in `assent status`, by the node that it is about.", ("code", "about")
        ),
    },
    "Nodes and clients with a state store": {
        "client_writer": Metric("1 if this copy of the client is the writer, and 0 on a standby."),
        "state_store_up": Metric("1 if the records reach the state store."),
        "state_store_lag_records": Metric("Records that the state store lacks."),
        "state_store_unsettled": Metric("1 if `assent store unsettled` lists something on this client."),
    },
    "Nodes whose policy names oracles, and oracles": {
        "oracle_view_fresh": Metric("1 if the wallet's view of the chain is fresh.", ("wallet",)),
        "oracles_needed": Metric("Oracles that must agree.", ("wallet",)),
        "oracle_up": Metric("1 if the oracle's last answer is recent enough to count.", ("wallet", "oracle")),
        "oracle_age_seconds": Metric("Age of the oracle's last valid answer.", ("wallet", "oracle")),
        "oracle_height": Metric("Height of the oracle's tip in that answer.", ("wallet", "oracle")),
        "oracle_conflict": Metric("1 if this node has proof that the oracle lied.", ("wallet", "oracle")),
        "own_oracle_signing": Metric("1 if this process is an oracle and signs, and 0 while it is silent."),
        "own_oracle_attesting": Metric("1 if this oracle also attests blocks."),
    },
    "Nodes and wallet services": {
        "coordinator_up": Metric("1 if a coordinator is connected. A service connects only for a request."),
        "chain_backend_up": Metric("1 if the last try to reach the chain backend worked."),
        "chain_height": Metric("Height of the newest block that is known.", ("wallet",)),
        "chain_tip_age_seconds": Metric("Age of the newest block that is known.", ("wallet",)),
    },
    "Members of a channel wallet, and wallet services": {
        "channels": Metric("Channels that hold money.", ("wallet",)),
        "channel_finding": Metric(
            "1 for each finding about channels in `assent doctor`. A host reports stuck channels.",
            ("wallet", "code", "severity"),
        ),
        "channel_deadline_blocks": Metric(
            "Blocks until the nearest exit, claim or justice deadline.", ("wallet", "kind")
        ),
        "channel_duties_late": Metric("Exits and claims that are due, and are not done.", ("wallet",)),
        "channel_member_up": Metric("1 if the member is heard and takes part.", ("wallet", "member")),
        "channel_spare_members": Metric(
            "Members that may still fail before updates or exits stop.", ("wallet", "work")
        ),
        "channel_exit_coins_missing_sats": Metric(
            "What the free coins lack to pay for all forced closes.", ("wallet",)
        ),
        "channel_open_forwards": Metric("Forwards in the certified state, of at most 8.", ("wallet",)),
        "channel_open_forward_sats": Metric("The sum of those forwards.", ("wallet",)),
        "channel_book_locks": Metric("Exit locks left in the emptiest book of an open channel.", ("wallet",)),
        "channel_host_up": Metric("1 if the host answers.", ("wallet",)),
        "channel_needs_host": Metric(
            "1 if the members cannot exit and claim without a coordinator.", ("wallet",)
        ),
        "channel_view_fresh": Metric(
            "1 if the channels are watched with a fresh view of the chain.", ("wallet",)
        ),
    },
    "Channel hosts, and wallet services": {
        "channel_ready": Metric("1 if the channel carries payments now.", ("wallet", "channel")),
        "channel_sendable_sats": Metric("The largest payment that it can send now.", ("wallet", "channel")),
        "channel_receivable_sats": Metric(
            "The largest payment that it can receive now.", ("wallet", "channel")
        ),
        "channel_stuck_seconds": Metric("For how long it has been hindered, or 0.", ("wallet", "channel")),
        "channel_forwards_refused_total": Metric(
            "Forwards refused since the host started.", ("wallet", "tag")
        ),
    },
    "Wallet services": {
        # All but `wallet_followed` come from the client's files, also while the service is stopped.
        "wallet_followed": Metric("1 while the service keeps the wallet synced with the chain.", ("wallet",)),
        "wallets_readable": Metric("1 if the figures of all the client's wallets could be read."),
        "balance_sats": Metric(
            "The balance at the last sync. Each coin counts in one kind.", ("wallet", "kind")
        ),
        "payments": Metric(
            "Payments that are not final. A batch counts as its members.", ("wallet", "status")
        ),
        "oldest_open_payment_seconds": Metric(
            "Age of the oldest open payment, or 0 if none is open.", ("wallet",)
        ),
        "forwards_total": Metric("Booked forwards that were `settled` or `lost`.", ("wallet", "outcome")),
        "forward_earned_msat_total": Metric("What the settled forwards have earned.", ("wallet",)),
        "forward_lost_msat_total": Metric("What the lost forwards have cost.", ("wallet",)),
        "webhook_backlog": Metric(
            "Events that are not yet delivered, added up over all webhooks.", ("wallet",)
        ),
    },
}

METRICS: Mapping[str, Metric] = {
    name: metric for group in BY_REPORTER.values() for name, metric in group.items()
}
