"""The texts of the OpenAPI document, for the API's users. A test checks that no field lacks one."""

from __future__ import annotations

from collections.abc import Mapping

from assent.http.channel_descriptions import CHANNEL_SCHEMAS

__all__ = ["ERRORS", "EXAMPLES", "INTRODUCTION", "PUBLIC_NAMES", "SCHEMAS"]

INTRODUCTION = (
    "The HTTP API of Assent's wallet service. Amounts are whole satoshis, or thousandths if their name ends in "
    "`_msat`. A token can only request payments; the "
    "nodes' policies and owners decide. Requests are decoded strictly. Later releases may add fields, event types "
    "and error codes to replies. `assent pages api` shows the guide."
)

ERRORS = {
    400: "The request is malformed, or has an unknown, repeated or mistyped field. It changed nothing.",
    401: "The token is missing, invalid or revoked.",
    403: "The token lacks the scope, or did not start this payment.",
    404: "The token has no such wallet or channel, or the wallet no such payment, invoice or loop out.",
    408: "The request arrived too slowly. It changed nothing.",
    409: "The request contradicts an earlier one, or the payment's status. It changed nothing.",
    410: "The cursor is from before the wallet database was rebuilt. Catch up from the payments, and start again.",
    413: "The body exceeds 1,000,000 bytes.",
    422: "The request is well formed, but cannot be carried out. It changed nothing.",
    429: "Too many requests, or too many queued or unsigned payments. Repeat the request later.",
    431: "The headers are too large.",
    500: "An internal error. The request may have taken effect, so repeat it unchanged.",
    503: "The service is busy, lacks its chain backend, a channel's host or a correct clock, waits for its state store "
    "(`store-pending`), or is a standby (`not-writer`). The request may have taken effect, so repeat it unchanged.",
}

PUBLIC_NAMES = {
    "AddressReply": "Address",
    "AttemptInfo": "Attempt",
    "Payment": "RecognisedPayee",
    "BalanceReply": "Balance",
    "ErrorReply": "Error",
    "NodeVerdict": "Verdict",
    "OutputInfo": "Output",
    "OwnInvoice": "Invoice",
    "PaymentInfo": "Payment",
    "Reason": "HealthReason",
    "ReasonCode": "HealthCode",
    "Status": "PaymentStatus",
    "Utxo": "Coin",
    "WalletEntry": "Wallet",
    "WalletEvent": "Event",
    "assent._device.monitoring.readings.Role": "ProcessRole",
    "cluster.protocol.records.client.payment_terms.Role": "AttemptRole",
}
"""The schemas whose name in the document differs from that of their class. Generated clients depend on these."""

_OUTPUTS = [{"address": "bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d", "sats": 50_000}]

EXAMPLES: Mapping[str, object] = {
    "AddressRequest": {"key": "order-1042", "label": "Order 1042"},
    "BumpRequest": {"fee_rate": 12.5},
    "CancelRequest": {},
    "InvoicePaymentRequest": {"key": "withdrawal-1043", "invoice": "lnbcrt500u1p..."},
    "InvoiceRequest": {"key": "order-1043", "amount_msat": 50_000_000, "note": "Order 1043"},
    "HintRequest": {"hint": None},
    "LoopOutRequest": {"key": "rebalance-7", "sats": 500_000},
    "PaymentRequest": {"key": "withdrawal-1042", "outputs": _OUTPUTS, "fee_rate": 2},
    "PreviewRequest": {"outputs": _OUTPUTS, "fee_rate": 2},
}

_FEE = {
    "fee_rate": "The fee rate in sat/vB, with at most three decimals.",
    "within": "Instead of `fee_rate`: estimate the rate for a confirmation within this many blocks. The default is 6.",
}
_INTENT = {"intent": "The text of a file from `assent intent make`, for policies that demand an intent."}
_SYNC = {
    "height": "The height of the last block that the service has scanned.",
    "synced_time": "The Unix time of that block, if it is known. An old time means that the figures may be stale.",
}
_PAYMENT = {
    "id": "The payment's id: 32 hex digits.",
    "key": "Its idempotency key, if it has one.",
    "status": "Where the payment stands.",
    "reason": "Why it was stopped, if it was and is not in a block.",
    "final": "True once the result can no longer change. A stopped payment that is not final can still be mined.",
    "txid": "The transaction that paid, or else the one most likely to. It can change until the payment is final.",
    "batch": "The id of the batch that pays it together with others, if any.",
    "request_id": "The id of the open signing request, as the nodes' owners see it, if any.",
}
_VERDICT = {
    "node": "The node's name.",
    "decision": "`approve`, `ask` (a person must approve), `wait` (a delay runs) or `refuse`; null without an answer.",
    "codes": "The codes of the policy rules behind the decision.",
}

SCHEMAS: Mapping[str, Mapping[str, str]] = {
    "AddressReply": {
        "": "A receiving address.",
        "address": "The address.",
        "index": "Its derivation index.",
        "theft": "Empty, unless a stolen node has a share of this wallet. Then give the address to nobody.",
    },
    "AddressRequest": {
        "": "A request for a receiving address.",
        "key": "Your own name for the address, such as an order number: printable characters.",
        "label": "Shown with its coins, in its events and in the export.",
    },
    "AttemptInfo": {
        "": "One transaction of a payment. At most one of those that pay is ever mined.",
        "txid": "The transaction's id.",
        "role": "What the transaction is for.",
        "leaf": "The recovery leaf that it spends by; empty for a normal spend.",
        "fee_sats": "Its whole fee, also if a batch shares it.",
        "rate_kvb": "The fee rate that it was drafted for, in sat per 1,000 vB.",
        "paid_rate_kvb": "The rate that it pays, which is higher if it outbids another or pays for a parent.",
        "signed": "True once the nodes have signed it.",
        "broadcast": "True if it is mined, or if the network has accepted it and nothing has replaced it.",
        "confirmations": "The number of its confirmations.",
        "stopped": "Why this transaction was given up, if it was.",
        "refused_by": "The nodes and approvers who refused it, unless it is signed.",
    },
    "BalanceReply": {
        "": "A wallet's balance. Each coin counts in exactly one of the five sums from `available_sats` on.",
        "wallet": "The wallet's name.",
        "ready_sats": "Confirmed coins and own change, including reserved and frozen ones.",
        "waiting_sats": "All other coins.",
        "available_sats": "What can be spent now. Queued payments will take from this.",
        "reserved_sats": "The inputs of payments that wait for their signature, and `channel_reserve_sats`.",
        "channel_reserve_sats": "Coins that must stay in the wallet to close its channels by force.",
        "unconfirmed_sats": "Coins that need more confirmations.",
        "frozen_sats": "Coins that the owner has frozen.",
        "in_swaps_sats": "Sent for Lightning invoices that are neither paid nor refunded.",
        "in_channels": "What is ours in the wallet's channels, besides the coins. Null if no channel is known.",
        "leaf_warnings": "The recovery leaves that can spend coins now, or within 30 days.",
        **_SYNC,
    },
    "BumpRequest": {
        "": "A higher fee.",
        "fee_rate": _FEE["fee_rate"],
        "from_amount": "If the payment sends all funds, let its payee get less. Otherwise that bump is refused.",
        **_INTENT,
    },
    "CancelRequest": {
        "": "How to cancel.",
        "fee_rate": "The fee rate in sat/vB of a cancelling transaction. The default is an estimate that can replace.",
        "on_chain": "Spend the coins even of an unsigned or stopped payment, so that its result becomes final.",
        **_INTENT,
    },
    "CoinList": {"": "A wallet's coins.", "coins": "The unspent outputs.", **_SYNC},
    "ErrorReply": {
        "": "Why a request failed.",
        "code": "A stable code for programs, such as `insufficient-funds`.",
        "message": "An explanation for people, which any release may reword.",
    },
    "EventApproval": {
        "": "The answers to a payment's newest signing request.",
        "approved": "The nodes and people who have approved.",
        "refused": "The nodes and people who have refused.",
        "asked": "The nodes that wait for their owner or for approvers.",
        "delaying": "The nodes whose policy makes the request wait.",
    },
    "EventDeposit": {
        "": "An output that pays a receiving address of the wallet.",
        "txid": "Its transaction.",
        "vout": "Its index in that transaction.",
        "address": "The address that it pays.",
        "address_index": "The derivation index of the address.",
        "key": "The key with which the address was requested, if any.",
        "label": "The address's label.",
        "sats": "The amount.",
        "height": "The height of its block; if it was reverted, of the block that it has left.",
        "confirmations": "Its confirmations at the time of the event.",
        "coinbase": "True for a block reward, which needs 100 confirmations before it can be spent.",
    },
    "EventList": {
        "": "A page of events.",
        "events": "The events, oldest first.",
        "cursor": "The value of `after` for the next request.",
    },
    "EventPayment": {
        "": "A payment as it was at the time of an event.",
        **_PAYMENT,
        "sats": "What the payees get, without the fee.",
        "approval": "The answers so far; only in `payment.approval`.",
        "preimage": "The receipt of a payment through channels, once it is paid.",
        "source": "The Lightning address, the host of the LNURL or the `offer:ID` that gave its invoice, if any.",
        "fee_msat": "The routing fee of such a payment, once the members have certified it.",
        "perhaps_paid": "True if it has failed, but the bill may be paid elsewhere. Ask the payee first.",
    },
    "EventQuery": {
        "after": "The cursor of the last reply or event that you have handled. Without it, start at the beginning.",
        "wait": "If there is no event yet, wait up to this many seconds for one.",
        "limit": "The most events to return.",
    },
    "EventType": {"": "What happened."},
    "LeafOpening": {
        "": "When a recovery leaf opens for a coin.",
        "leaf": "The leaf's name.",
        "is_open": "True if the leaf can spend the coin now.",
        "opens_time": "When it opens, in Unix seconds, estimated at ten minutes per block.",
    },
    "LeafWarning": {
        "": "A recovery leaf that can spend coins now, or within 30 days.",
        "leaf": "The leaf's name.",
        "sats": "The sum of those coins.",
        "open_sats": "The part that it can spend now.",
        "opens_time": "When it opens for the first of them, in Unix seconds, estimated at ten minutes per block.",
        "is_relative": "True if spending a coin restarts the lock. Otherwise only a new wallet does.",
    },
    "Forecast": {
        "": "What a node would decide.",
        **_VERDICT,
        "room_for_another": "True if the same payment a second time would get no stricter decision.",
        "other_release": "Names both releases if the node runs another and so did not answer. Otherwise empty.",
        "rejected_by": "The approvers whom the node would ask, because they lately rejected a payment to the payee.",
    },
    "Health": {
        "": "The result of a health check.",
        "ok": "True if all is well.",
        "reasons": "What is wrong.",
        "client_store": "Present if the client has a state store.",
        "other_releases": "Never present over HTTP. `assent health` names each machine of another release.",
        "stopped_sales": "Never present over HTTP. `assent health` on an owner's client says why nobody can pay.",
    },
    "StoreHealth": {
        "": "The role of this copy of the client.",
        "writer": "True on the writer, and false on a standby.",
        "up_to_date": "True if this is the writer, and the state store has confirmed all of its records.",
    },
    "InvoiceProgress": {
        "": "How far the payment of a Lightning invoice has come.",
        "stage": "The stage of its swap, or of its HTLCs.",
        "payment_hash": "The invoice's payment hash.",
        "swap": "The id of its swap, if it has one.",
        "refund_height": "The height from which the coins can be refunded.",
        "preimage": "The receipt, once the invoice is paid.",
    },
    "PayeeTexts": {
        "": "What the server of a Lightning address or an LNURL sent with its invoice. All of it is unverified text.",
        "description": "What the payment is for, or empty.",
        "message": "What the payee tells whoever has paid, such as a code. Empty until the invoice is paid.",
        "url": "A link that goes with `message`, also empty until then. It is unchecked, so show it only as text.",
    },
    "PaymentCondition": {
        "": "`held`: it may be paid already. `not_kept`: the state store lacks it. `only_delay`: nobody must act. "
        "`no_quorum`: a needed node has refused or is suspended. "
        "`ruled_out`: a confirmed transaction has spent its coins."
    },
    "InvoiceStage": {"": "The stage of the payment of a Lightning invoice."},
    "NodeVerdict": {
        "": "The answer of a node, or of a person, to a signing request.",
        **_VERDICT,
        "reach": "Whether the coordinator can reach the node, such as `online`.",
        "approver": "True if this is a person's answer, and `node` is their name.",
        "waits_for": "What must still happen for this node to sign, for people; absent if others can do without it.",
        "wait_kinds": "The kind of each sentence in `waits_for`, such as `approve`, `owner` or `delay`.",
        "wait_left_s": "How long the node still waited for the signers that its policy names, when it answered.",
        "delay_ends_ms": "When the delay that the node's policy imposes ends.",
    },
    "Origin": {"": "Where a payment was started. `chain` is a spend that was found in a block."},
    "Outcome": {
        "": "`pending`: open or cancelling. `already_paid`: broadcast or confirmed. `not_paid`: stopped, but unless "
        "the payment is final it can still be mined. "
        "This API never returns `paid`, because no request waits for a broadcast."
    },
    "OutputInfo": {
        "": "A payee of a payment.",
        "address": "The address, or null for a script that has none.",
        "sats": "The amount.",
        "name": "The payee's name, as the requester gave it.",
    },
    "OutputRequest": {
        "": "A payee.",
        "address": "An address, `wallet:NAME`, or a `bitcoin:` link whose amount, if any, equals `sats`.",
        "sats": "The amount, which must not be dust. The wallet pays the fee on top.",
        "name": "Shown to the approvers, marked as unverified.",
        "new_address": "True if the listed payee `name` has changed its address to this one. Otherwise its name "
        "on another address is refused.",
    },
    "PaymentInfo": {
        "": "A payment.",
        **_PAYMENT,
        "kind": "What the payment is for.",
        "explanation": "Why it was stopped or is still queued, or who must still act, for people; otherwise empty.",
        "confirmations": "The confirmations of the transaction that paid.",
        "summary": "The payees and the amount, for people.",
        "outputs": "The payees.",
        "note": "The note for the approvers.",
        "origin": "Where it was started.",
        "source": "The Lightning address, the host of the LNURL or the `offer:ID` that gave its invoice, if any.",
        "front_end": "`dashboard`, `python` or `service` if `origin` is `terminal` and that started it; else empty.",
        "device": "The name of the token or device that started it, if any.",
        "created_ms": "When it was stored, in Unix milliseconds.",
        "deadline_ms": "When it fails unless it has been broadcast, in Unix milliseconds.",
        "replaces": "The id of the stopped payment that it retries, if any.",
        "attempts": "Its transactions, oldest first. A queued payment may have none.",
        "approvals": "The latest answers to its open signing request, or else to the one that got it signed.",
        "number": "The number that approvers may have to type, if this token started the payment.",
        "label": "The owner's label, which approvers do not see.",
        "invoice": "Set if it pays a Lightning invoice.",
        "channel": "Set if it pays that through channels. It is then `broadcast` while its HTLCs are on their way, "
        "and `confirmed` once the preimage is known.",
        "members": "If it is a batch, the number of payments in it; otherwise 0.",
        "retried_by": "The id of the later payment that retries this one, and may have paid its payees.",
        "perhaps_paid": "True if it has failed, but the bill may be paid elsewhere. Ask the payee first.",
        "equal_elsewhere": "While it is open, the txid of another client's transaction that pays the same.",
        "condition": "What `status` leaves open, or null.",
        "payee_texts": "What the server of a Lightning address or an LNURL sent with the invoice, or null.",
        "stays_in_wallet": "True if its signed transaction pays only this wallet and the fee.",
    },
    "PaymentKind": {"": "What a payment is for. Those of this API are `pay` or `invoice`."},
    "PaymentList": {
        "": "A page of payments.",
        "payments": "The payments, newest first.",
        "signed_elsewhere": "The unconfirmed payments that were signed for another client, whose coins are reserved. "
        "Only the first page has them, and only without a filter or with the status `signed`.",
        "next": "The value of `before` for the next page, or null on the last. Follow it even if this page is empty.",
    },
    "PaymentQuery": {
        "limit": "The most payments to return.",
        "before": "List only payments older than the one with this id.",
        "status": "List only payments with this status.",
        "key": "List only the payment with this key.",
        "payment_hash": "List only this wallet's Lightning payments of this hash.",
    },
    "PaymentReply": {
        "": "A payment after a request.",
        "payment": "The payment.",
        "outcome": "Its status in short.",
        "warnings": "What the request's `bitcoin:` links say that is neither used nor stored.",
    },
    "PaymentRequest": {
        "": "A payment to make.",
        "key": "Your own name for the payment, such as a withdrawal's id: printable characters. A repeat with the "
        "same outputs returns the same payment, and its other fields are ignored.",
        "outputs": "The payees.",
        "note": "Shown to the approvers, marked as unverified. By default, the `message` of the only payee's link.",
        **_FEE,
        "batch": "Wait for other payments of this token, and share a transaction with them.",
        "replaces": "The id or key of a stopped payment that this one retries. At most one of the two is mined.",
        "expires_s": "How many seconds it may wait for coins and approvals, up to 604,800. The default is a day, or a "
        "week if a policy delays it.",
        "intent": f"{_INTENT['intent']} Such a payment is not batched. While it is `queued`, "
        "a repeat may bring a new one.",
    },
    "Preview": {
        "": "A draft of a payment.",
        "coins": "The coins that it would spend, as `txid:vout`.",
        "labels": "The different labels of those coins. Empty unless the token also has the scope `read`.",
        "payees": "Whom it pays outside the wallet. Empty unless the token also has the scope `read`.",
        "fee_sats": "Its fee.",
        "change_sats": "Its change.",
        "vsize": "Its size in vB.",
        "verdicts": "What each node that can sign it would decide.",
        "trouble": "Why the nodes could not be asked; otherwise empty.",
        "refused": "So many nodes would refuse it that the others cannot sign.",
        "warnings": "What its `bitcoin:` links say that would be neither used nor stored.",
    },
    "Payment": {
        "": "A payee, with what the client knows about it. A field is left out if it has its default.",
        "to": "Its address.",
        "amount_sats": "The amount.",
        "unverified_name": "What the request calls it. No other field comes from the request.",
        "is_first": "False if an earlier payment to it counts. A token's counts only if an approver approved it.",
        "status": "What it is to the client.",
        "name": "The name of the wallet, the listed payee or the contact.",
        "times_paid": "How many earlier payments count.",
        "last_paid_ms": "When the last of them was started, in Unix milliseconds.",
        "is_unusual": "It gets far more or less than the last times.",
        "last_sats": "What it last got, if the amount is unusual.",
        "namesake": "The other payee that is known by `unverified_name`.",
        "said_to_have_moved": "The request says that the namesake's address has changed.",
        "resembles": "The known payee whose address this one imitates.",
        "attention": "Above 0 if something is new or has changed. Show the highest first.",
    },
    "KnownPayee": {
        "": "A known payee that another could be mistaken for.",
        "status": "What it is to the client.",
        "to": "Its address, or empty for a wallet.",
        "name": "Its name, or what an earlier request called it.",
    },
    "PayeeStatus": {
        "": "One of our wallets, a removed or listed payee, a label, paid before, a look-alike, or new."
    },
    "PreviewRequest": {"": "A payment to preview.", "outputs": "The payees.", **_FEE, **_INTENT},
    "Reason": {
        "": "One thing that is wrong.",
        "code": "A stable code for programs.",
        "role": "The process that it concerns, if that is known.",
        "text": "What to do, for people.",
    },
    "ReasonCode": {"": "What is wrong."},
    "Status": {"": "A payment's status. `queued`, `awaiting_approval`, `signed` and `broadcast` are open."},
    "StopReason": {"": "Why a payment or one of its transactions was stopped."},
    "StoredPayment": {"": "One payment.", "payment": "The payment."},
    "Utxo": {
        "": "An unspent output.",
        "coin": "The outpoint, as `txid:vout`.",
        "sats": "The amount.",
        "address": "The address that it pays.",
        "label": "Its label, or else that of its address.",
        "frozen": "True if the owner has frozen it.",
        "confirmations": "The number of its confirmations.",
        "ready": "True if it has enough confirmations to be spent.",
        "promised": "True if an open payment will spend it.",
        "leaves": "When each recovery leaf with a timelock opens for it.",
        "use": "The sum of the balance that has it: `available`, `reserved`, `frozen` or `unconfirmed`.",
    },
    "WalletEntry": {
        "": "A wallet.",
        "name": "Its name, as used in paths.",
        "wallet_id": "Its id.",
        "network": "`mainnet`, `testnet4`, `signet` or `regtest`.",
    },
    "WalletEvent": {
        "": "Something that happened to a payment, a deposit or an invoice.",
        "cursor": "Its position, for `after`.",
        "type": "What happened.",
        "time_ms": "When the service noticed it, in Unix milliseconds.",
        "wallet": "The wallet's name.",
        "payment": "Set for the types that start with `payment.`.",
        "deposit": "Set for the types that start with `deposit.`.",
        "invoice": "Set for `invoice.paid`.",
        "cancelled_invoice": "Set for `invoice.cancelled`.",
        "loop_out": "Set for the types that start with `loop_out.`.",
        "forward": "Set for the types that start with `forward.`.",
        "leaf": "Set for the types that start with `leaf.`.",
    },
    **CHANNEL_SCHEMAS,
    "WalletList": {"": "The wallets that a token may use.", "wallets": "The wallets."},
    "assent._device.monitoring.readings.Role": {"": "One of a device's processes."},
    "cluster.protocol.records.client.payment_terms.Role": {"": "What a transaction of a payment is for."},
}
"""By the name of each class: the text of its schema under "", and those of its fields."""
