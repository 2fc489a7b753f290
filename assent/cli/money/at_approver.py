"""The commands that read a wallet, on an approver's device."""

from __future__ import annotations

from assent._client.approver.reading import ApproverReader
from assent._client.relayed.reading import fetch_report
from assent.cli.approver_reader import reading
from assent.cli.common.call import Call
from assent.events import Level
from cluster.errors import ClusterError
from cluster.protocol.requests.service.wallet_payloads import Overview
from cluster.protocol.requests.service.wallet_results import Balance
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["balances_at_approver"]


def balances_at_approver(call: Call, wallet: str) -> tuple[Overview, dict[str, Balance]]:
    """Return a wallet's report and, unless the wallet was named, the balances of the other channel wallets."""
    others = {}
    with reading(call, wallet) as reader:
        report = fetch_report(reader, with_history=False)
        for other in () if wallet else tuple(reader.connection.person.wallets.values()):
            if is_channel_wallet(other.charter) and other.wallet_id != reader.wallet.wallet_id:
                try:
                    fetched = fetch_report(ApproverReader(reader.connection, other), with_history=False)
                    others[other.charter.name] = fetched.balance
                except ClusterError as error:
                    call.output.talk(f"wallet {other.charter.name} is left out: {error}", Level.WARNING)
    return report, others
