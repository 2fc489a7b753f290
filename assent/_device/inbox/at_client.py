"""What waits for approval, as a client or viewer knows it. Neither has a vote, so it only says who has."""

from __future__ import annotations

from dataclasses import dataclass

from assent._client.datadir.records import wallets_of_client
from assent._client.members.news import members_if_known
from assent._client.payment_state.rules.model import Status
from assent._client.payments.results.listing import list_payments
from assent._client.payments.results.request_ids import request_at_client
from assent._client.payments.results.results import PaymentInfo
from assent._client.syncing.state import KnownWallet, open_wallet
from assent.events import ignore
from cluster.admin.control.member_replies import MemberChange
from cluster.errors import ConfigError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened

__all__ = ["ClientInbox", "inbox_at_client", "no_vote"]


@dataclass(frozen=True, slots=True)
class ClientInbox:
    """This client's payments that wait for approval, the open changes of members, and who can answer them."""

    payments: list[PaymentInfo]
    member_changes: list[MemberChange]
    voters: list[str]
    is_viewer: bool


def inbox_at_client(datadir: DataDir) -> ClientInbox:
    """Return what this device's own records say. Nothing is sent."""
    members, payments = members_if_known(datadir), list[PaymentInfo]()
    with opened(datadir, "client") as party:
        roster, is_viewer = party.need_roster(), party.is_viewer
        for entry in wallets_of_client(party).wallets.values():
            if entry.wallet is not None and not is_viewer:
                with open_wallet(ignore, datadir, KnownWallet.of(entry), party) as wallet:
                    payments += [p for p in list_payments(wallet, 0) if p.status is Status.AWAITING_APPROVAL]
    voters = [member.name for member in (*roster.nodes, *roster.people)]
    return ClientInbox(payments, list(members.changes if members else ()), voters, is_viewer)


def no_vote(datadir: DataDir, typed: str) -> ConfigError:
    """Return the error for approving or refusing on a client or viewer. It says where, and under which id, to do so."""
    inbox = inbox_at_client(datadir)
    payment = None if inbox.is_viewer or not typed else request_at_client(datadir, typed)
    what = f"request {payment.request_id[:16]}" if payment and payment.request_id else "it"
    withdraw = f"; here, `assent cancel {payment.id[:12]}` withdraws the payment" if payment else ""
    return ConfigError(
        f"a {'viewer' if inbox.is_viewer else 'client'} has no vote; {what} is answered on the devices "
        f"{', '.join(inbox.voters)}{withdraw}",
        code="wrong-role",
    )
