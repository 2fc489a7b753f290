"""The commands of `assent`, grouped by task. Help and completion read this table without importing any command."""

from __future__ import annotations

from typing import NamedTuple

__all__ = ["COMMANDS", "FIRST_SCREEN", "GROUPS", "INTERNAL", "SYNONYMS", "Entry"]


class Entry(NamedTuple):
    """One command in the table: where its function is (`module:name` in `assent.cli`), and its one-line summary."""

    target: str
    summary: str


GROUPS = {
    "Everyday": {
        "balance": Entry("money.balance:balance", "Show the wallet's balance."),
        "receive": Entry("money.receive:receive", "Show a new receiving address."),
        "pay": Entry("paying.pay:pay", "Pay an address, a named payee or a Lightning invoice."),
        "payments": Entry("money.payments:payments", "Show the status of payments, and who has approved."),
        "history": Entry("money.history:history", "List incoming and outgoing transactions."),
        "pending": Entry("approving.approvals:pending", "List everything that waits for your answer."),
        "approve": Entry("approving.approvals:approve", "Approve a payment, a payee, a wallet or a change."),
        "refuse": Entry("approving.approvals:refuse", "Reject a payment, a payee, a wallet or a change."),
        "status": Entry("status.status:status", "Show the state of this device or of the cluster."),
        "ui": Entry("device.ui:ui", "Open this device's dashboard in the browser."),
    },
    "Set up and run a device": {
        "demo": Entry("device.demo:demo", "Run a whole cluster on this machine with test coins."),
        "start": Entry("device.start:start", "Create a wallet here and invite the other devices."),
        "join": Entry("device.join:join", "Join a wallet with an invitation from another device."),
        "run": Entry(
            "device.device_run:device_run", "Start this device's node, coordinator and wallet service."
        ),
        "stop": Entry("device.device_run:stop", "Stop this device's processes."),
        "notify": Entry("notify:notify", "Choose where this device sends notifications."),
        "doctor": Entry("device.doctor:doctor", "Check this device for problems and suggest fixes."),
        "health": Entry(
            "device.monitoring:health_command", "Check that this device's processes can do their work."
        ),
        "metrics": Entry(
            "device.monitoring:metrics", "Serve this device's metrics and health to Prometheus."
        ),
        "chain": Entry("money.chain:chain", "Choose and test the chain backend."),
        "oracle": Entry("device.oracle:oracle", "Run a UTXO oracle for nodes that have no chain backend."),
        "price": Entry("money.price:price", "Choose a price source, to show another currency too."),
        "phone": Entry("device.phones:phone", "Set up and test how phones connect, or show their link."),
        "offline": Entry("offline.commands:offline", "Use an air-gapped signer through files or QR codes."),
        "unlock": Entry("device.unlock:unlock", "Pay from this terminal without the passphrase for a time."),
        "lock": Entry("device.unlock:lock", "Require the passphrase again on every terminal."),
        "passphrase": Entry("device.passphrase:passphrase", "Change this device's passphrase."),
    },
    "Coins and payments": {
        "coins": Entry("money.balance:coins", "List the wallet's UTXOs."),
        "payees": Entry("money.payees:payees", "List the named payees, and those in the policies."),
        "bump": Entry("money.replace:bump", "Raise the fee of an unconfirmed payment (RBF)."),
        "cancel": Entry("money.replace:cancel", "Withdraw a waiting payment, or cancel a signed one (RBF)."),
        "finish": Entry("money.replace:finish", "Broadcast a payment that another client had signed."),
        "consolidate": Entry("money.replace:consolidate", "Merge small UTXOs into one."),
        "label": Entry("money.labels:label", "Label an address, a UTXO or a transaction."),
        "labels": Entry("money.labels:labels", "Export or import labels (BIP 329)."),
        "watch": Entry("money.watch:watch", "Stream deposits and payments as JSON lines."),
        "export": Entry("money.export:export", "Write the books as CSV, with a running balance."),
        "rescan": Entry("money.rescan:rescan", "Scan the chain again for the wallet's transactions."),
        "invoice": Entry(
            "lightning.invoice:invoice", "Create a Lightning invoice, see if it is paid, or decode one."
        ),
        "swap": Entry("lightning.swap:swap", "Inspect and refund the swaps that pay Lightning invoices."),
        "channel": Entry("channel.commands:channel", "Open, list and close Lightning channels."),
        "sign": Entry("paying.sign:sign", "Ask the nodes to sign a PSBT."),
        "prove": Entry(
            "prove.command:prove", "Prove an address or the reserves, or check a proof (BIP 322)."
        ),
        "psbt": Entry("paying.psbt:psbt", "Decode a PSBT, or exchange it with external co-signers."),
    },
    "Policies and approvals": {
        "policy": Entry("policy.in_force:policy", "Show, test and change a node's policy."),
        "explain": Entry("approving.explain:explain_request", "Explain the verdict on a payment."),
        "requests": Entry("people:requests", "List the open signing requests (on an approver's device)."),
        "grant": Entry("approving.grant:grant", "Pre-approve payments to a payee, up to a limit and date."),
        "intent": Entry(
            "approving.intent:intent", "Sign a payment's details in advance, if a policy requires it."
        ),
        "member": Entry("member.commands:member", "List, add, remove or suspend the cluster's members."),
        "token": Entry("approving.token:token", "Create, list or revoke the tokens of the HTTP API."),
    },
    "Wallets": {
        "wallets": Entry("wallet.wallet_list:wallets", "List the wallets."),
        "wallet": Entry("wallet.wallets:wallet", "Create, show, verify or import a wallet."),
        "address": Entry(
            "wallet.addresses:address", "Check an address, or show the one at a derivation index."
        ),
        "descriptor": Entry(
            "wallet.wallets:descriptor", "Print the output descriptor for a watch-only wallet."
        ),
    },
    "Backups and emergencies": {
        "backup": Entry("emergency.backup:backup", "Show or check a wallet's backup."),
        "drill": Entry("emergency.drill:drill", "Check with a test signature that every key share works."),
        "freeze": Entry("emergency.freeze:freeze", "Block all spending, on this node or on every node."),
        "thaw": Entry("emergency.freeze:thaw", "Allow spending again after `assent freeze` on this node."),
        "recover": Entry("emergency.recover:recover", "Restore a device from its seed phrase and a backup."),
        "rescue": Entry(
            "emergency.rescue:rescue", "Sweep all funds to the emergency address in the policies."
        ),
        "store": Entry("emergency.store:store", "Keep an encrypted copy of the records elsewhere."),
        "quarantine": Entry(
            "emergency.quarantine:quarantine", "Show or lift a node's signing block after a data rollback."
        ),
        "clock": Entry(
            "approving.approvals:clock", "Confirm this node's clock after a restart or time jump."
        ),
        "client": Entry("emergency.own_client:client", "Prepare a standby, take over, or choose the client."),
        "evidence": Entry("emergency.evidence:evidence", "List, export or verify proofs of misbehaviour."),
        "audit": Entry(
            "emergency.audit:audit_command", "Check members' databases and message logs for violations."
        ),
    },
    "Manual cluster set-up": {
        "init": Entry("by_hand.setup:init", "Create a data directory with a new seed phrase and keys."),
        "roster": Entry("by_hand.setup:roster", "Build, show or accept the list of cluster members."),
        "node": Entry("by_hand.run:node", "Run a signing node, or list its records."),
        "coordinator": Entry("by_hand.run_coordinator:coordinator", "Run a coordinator."),
        "service": Entry("device.device_run:service", "Run the wallet service, which finishes payments."),
        "keygen": Entry("wallet.keygen:keygen", "Generate a wallet key with the cluster's nodes."),
        "regtest": Entry("by_hand.regtest:regtest", "Run a private test chain that funds this wallet."),
    },
    "Help": {
        "help": Entry("help:help_command", "List all commands, or show the help of one."),
        "pages": Entry("manual.pages:pages", "Search the manual, or print a page or a built-in policy."),
        "completion": Entry("completion:completion", "Print the shell completion script."),
    },
}

COMMANDS = {name: entry for group in GROUPS.values() for name, entry in group.items()}

FIRST_SCREEN = {"Everyday": tuple(GROUPS["Everyday"]), "Set up": ("demo", "start", "join", "run", "doctor")}
"""The commands that `assent --help` shows, which must fit a terminal of 24 lines."""

INTERNAL = {"wait-for-devices": "assent.cli.joining.pairing_server:wait_for_devices"}
"""Hidden commands that `assent` runs as its own subprocesses, by name."""

SYNONYMS = {
    **dict.fromkeys(("send", "spend", "sendtoaddress", "withdraw"), "pay"),
    **dict.fromkeys(("utxos", "listunspent"), "coins"),
    **dict.fromkeys(("transactions", "listtransactions"), "history"),
    **dict.fromkeys(("rbf", "bumpfee"), "bump"),
    **dict.fromkeys(("reject", "deny"), "refuse"),
    **dict.fromkeys(("create", "setup"), "start"),
    **dict.fromkeys(("dashboard", "gui"), "ui"),
    "getnewaddress": "receive",
    **dict.fromkeys(("paywall", "l402"), "pages sell-a-page"),
    "nwc": "token create --nwc",
    "who-can": "policy who-can",
    "unfreeze": "thaw",
    "restore": "recover",
    "sweep": "rescue",
    "version": "--version",
}
"""Other wallets' names for our commands. Typing such a name only gives a "did you mean" suggestion."""
