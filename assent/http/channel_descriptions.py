"""The texts of the OpenAPI document's schemas for Lightning channels."""

from __future__ import annotations

__all__ = ["CHANNEL_SCHEMAS"]

_TRUSTED = "What the coins in channels still depend on, for people."

_FORWARD = {
    "id": "Its id. Several forwards can have one payment hash.",
    "payment_hash": "The hash of the payee's invoice.",
    "incoming_channel": "The id of the channel through which it came.",
    "outgoing_channel": "The id of the channel towards the payee.",
}

CHANNEL_SCHEMAS = {
    "Channel": {
        "": "A Lightning channel.",
        "id": "Its id in Assent.",
        "peer": "The peer's node id.",
        "address": "Where the host reaches the peer, or empty.",
        "sats": "The capacity.",
        "we_fund": "True if this wallet opened and funded it.",
        "phase": "Where it stands.",
        "is_connected": "True if the host is connected to the peer.",
        "is_certified": "True if the members vouch for the peer, the capacity, the balances, the funding coin and "
        "the exit. All else is the host's unverified account.",
        "ours_sats": "Our balance, before a commitment's fee and anchors. Null until the first commitment.",
        "theirs_sats": "The peer's balance, likewise.",
        "has_exit": "True if the members hold a pre-signed commitment, and so can close without the peer.",
        "exit_delay_blocks": "How long our coins wait after our forced close.",
        "funding_txid": "The funding transaction, once it is known.",
        "funding_vout": "The index of its funding output.",
        "confirmations": "The confirmations of the funding transaction. It needs 6.",
        "ending": "What spent the funding coin, if anything has.",
        "closing_txid": "The transaction that spent it.",
        "closing_confirmations": "The confirmations of that transaction.",
        "waiting_sats": "What is ours after a close, but not yet in the wallet.",
        "sweep_height": "The block from which that can be swept.",
        "returned_sats": "What has come back to the wallet.",
        "trouble": "Why it failed, is stuck or does not close, or empty. It may quote the peer.",
        "trouble_code": "A code for that, or empty.",
        "htlcs": "The payments that are open in it, by the certified state.",
        "forwards": "The open forwards that come or go through it, by the certified state.",
        "uses_hint": "True if invoices name it by a route hint from its peer's owner.",
        "is_forward_listed": "True if it is open, and the members' policies list it under `channels.forward`.",
        "condition": "Whether it carries payments now.",
        "sendable_msat": "The largest payment that it can send now, routing fees included.",
        "receivable_msat": "The largest payment that it can receive now.",
        "min_send_msat": "The smallest payment that the peer takes.",
        "min_receive_msat": "The smallest payment that the peer forwards to us.",
        "book_bits": "The size of its book, if it is certified.",
        "payments_left": "About how many more payments its book lasts for, while it is open.",
        "renewal": "Its part in a renewal that this client has not finished, or empty.",
        "warnings": "All that hinders it, and what helps.",
    },
    "ChannelCondition": {"": "`ready`, or the main reason why a channel carries no payments now."},
    "ChannelEnding": {"": "The kind of transaction that spent a channel's funding coin."},
    "ChannelForward": {
        "": "A forward that is open.",
        **_FORWARD,
        "msat": "The amount that we pass on.",
        "fee_msat": "What we earn if it succeeds.",
        "stage": "That of our HTLC: `waiting` for the members, `added`, `paid` or `gone`.",
    },
    "ChannelHtlc": {
        "": "A payment, or a part of one, that is open in a channel.",
        "is_outgoing": "True if we pay.",
        "msat": "The amount, with routing fees.",
        "payment_hash": "The hash of its invoice.",
        "last_block": "The block at which it expires.",
    },
    "ChannelList": {"": "The channel wallets that a token may use.", "wallets": "The wallets, by name."},
    "ChannelFunds": {
        "": "What is ours in a wallet's channels.",
        "opening_sats": "In channels whose funding needs more confirmations.",
        "open_sats": "In open channels, with the reserves that cannot be sent.",
        "in_flight_sats": "In our payments that may still fail, and on the way back from a loop out.",
        "closing_sats": "What has yet to return from channels that are closing, before the costs of their closes.",
        "total_sats": "The sum of those four.",
        "total_msat": "That sum without rounding.",
        "as_of_ms": "When the host last showed these figures, in Unix milliseconds.",
    },
    "ChannelMember": {
        "": "A member of a channel wallet, as the host sees it.",
        "name": "The node's name.",
        "is_awake": "True if it answers the host.",
        "trouble": "What keeps it from its work, or empty.",
        "has_lost_records": "True if its trouble is that it may have lost records.",
    },
    "ChannelPhase": {"": "Where a channel stands. A `failed` one was never funded."},
    "ChannelReply": {
        "": "One channel.",
        "wallet": "The name of its wallet.",
        "channel": "The channel.",
        "trusted": _TRUSTED,
    },
    "ChannelWallet": {
        "": "A channel wallet with its channels.",
        "wallet": "Its name, as used in paths.",
        "node_id": "Its id in the Lightning network.",
        "listens": "The address at which peers reach it, or empty.",
        "threshold": "How many members can close a channel.",
        "must_stay_on": "How many members must be awake to open or update a channel.",
        "height": "The host's view of the chain's tip.",
        "members": "Its members.",
        "channels": "Its channels, with some that have ended.",
        "trusted": _TRUSTED,
        "sendable_msat": "The most that the open channels can send now, routing fees included.",
        "receivable_msat": "The most that they can receive in one payment, within what the wallet's coins could claim.",
        "warnings": "What keeps them from sending or receiving now, or from receiving more.",
    },
    "ChannelWarning": {
        "": "A reason why channels cannot send or receive, by the host's unverified account.",
        "code": "The kind of reason.",
        "message": "What is missing and what to do, for people.",
    },
    "ChannelWarningCode": {
        "": "What keeps channels from sending or receiving. `too-little-capacity`: the invoice is for more than "
        "`receivable_msat`. `too-few-coins`: `receivable_msat` is less than the peers could send, or not all "
        "channels can be paid at once, for lack of on-chain coins. If they cover no channel, an invoice of 3,000 "
        "sat or more is refused. `peer-away`: the host has no connection to the peer of one channel, which counts "
        "for nothing meanwhile. `not-resumed`, `halted`, `opening`, `closing`: one channel is held up in this "
        "`condition`, and counts for nothing. `below-minimum`: the invoice is for less than the peers forward. "
        "`no-hint`: a peer has not sent its forwarding terms, so only it can pay through its channel. An Assent "
        "peer's owner gives you a route hint for `POST channels/ID/hint`. `disabled`: a peer has disabled its "
        "channel, and may not forward. `busy`: a channel has no free HTLC slot in one direction. `frozen`: the "
        "wallet is frozen, and can only receive. `no-view`: too few members have a fresh view of the chain, so "
        "nothing can be received. `disk-low`: too few members have free disk. `high-fee`: a funding peer's rate is "
        "above `commitment_rate`, so its channel cannot pay. `reorganised`: a funding has left its block, and the "
        "peer may no longer route through that channel. `members-asleep`: too few members are awake to send or "
        "receive. `theft`: a stolen node has a share of this wallet. Give the invoice to nobody. `book-low`: a "
        "channel has few updates left, and will close by itself."
    },
    "ChannelPayment": {
        "": "A payment through Lightning channels. It has no transaction.",
        "invoice": "The invoice that it pays.",
        "payee": "The payee as policies name it: `node:KEY` or `offer:ID`.",
        "description": "The invoice's description, which the payee wrote.",
        "amount_msat": "What the payee gets.",
        "max_fee_msat": "The most that routing may cost. The members enforce this.",
        "fee_msat": "What routing did cost. Null until the members have certified it, just after the preimage.",
    },
    "EventInvoice": {
        "": "An invoice of the wallet that was paid or cancelled.",
        "payment_hash": "Its payment hash.",
        "key": "The key with which it was created, if any.",
        "note": "Its description. For a sale, its route, and then any comment that a stranger wrote.",
        "amount_msat": "What it asked for. If it was paid, at least this much has arrived.",
        "preimage": "The payer's receipt, or empty if it was cancelled.",
        "route": "The public route that made it, such as `l402:/paid`, or null.",
    },
    "EventForward": {
        "": "A forward that has moved money, by the host's account.",
        **_FORWARD,
        "received_msat": "What came in, or 0 if it is lost.",
        "sent_msat": "What went out.",
    },
    "HintRequest": {
        "": "The route hint for a channel.",
        "hint": "The word that `assent channel hint` prints at the peer, or null to forget the hint.",
    },
    "EventLoopOut": {
        "": "A loop out that has ended.",
        "id": "Its id, which is that of its payment.",
        "key": "The key with which it was started, if any.",
        "amount_sats": "The amount of the provider's invoice.",
        "received_sats": "What has come back on the chain, or 0.",
        "txid": "The transaction that brought it, or null.",
    },
    "InvoiceList": {
        "": "A page of invoices.",
        "invoices": "The invoices, newest first.",
        "next": "The value of `before` for the next page, or null on the last.",
    },
    "InvoicePaymentRequest": {
        "": "A Lightning invoice, offer or address to pay.",
        "key": "Your own name for the payment: printable characters. The same key with the same `invoice` and amount "
        "returns the same payment.",
        "invoice": "A BOLT 11 invoice, an offer, a Lightning address, an LNURL, or a `bitcoin:` link "
        "with one of them.",
        "amount_msat": "What the payee gets. Needed unless `invoice` names the amount, which it must then equal.",
        "note": "Shown to the approvers, marked as unverified.",
        "max_fee_msat": "The most that routing may cost. The default is that of `assent pay`.",
    },
    "InvoiceQuery": {
        "limit": "The most invoices to return.",
        "before": "List only invoices older than the one with this payment hash.",
    },
    "InvoiceReply": {
        "": "One invoice.",
        "invoice": "The invoice.",
        "warnings": "Why paying it would fail now, or may. Only a POST fills this.",
    },
    "InvoiceRequest": {
        "": "A Lightning invoice to create.",
        "key": "Your own name for the invoice, such as an order number: printable characters.",
        "amount_msat": "The amount, in thousandths of a satoshi.",
        "note": "The description that the payer sees: at most 639 bytes of UTF-8.",
        "life_s": "For how many seconds it can be paid.",
        "description_hash": "The SHA-256 of a description, in hex. The payer then sees this instead of the note.",
    },
    "InvoiceStatus": {"": "Where an invoice stands."},
    "LoopOut": {
        "": "A payment through channels for which a provider returns coins on the chain.",
        "id": "Its id, which is that of its payment.",
        "key": "The key with which it was started, if any.",
        "status": "How far it has come.",
        "final": "True once it has ended.",
        "provider": "The provider's URL.",
        "channel": "The channel that must pay, or null if any may.",
        "payment_hash": "The hash of the provider's invoice.",
        "amount_sats": "What the provider is paid. Routing comes on top.",
        "provider_fee_sats": "What the provider keeps of that.",
        "max_routing_fee_msat": "The most that routing may cost.",
        "routing_fee_msat": "What routing did cost. Null until the payment has succeeded and ended.",
        "claim_fee_sats": "The mining fee of the claim, or its estimate.",
        "received_sats": "What has come back. Null until the claim has 6 confirmations.",
        "address": "The wallet's address that the claim pays.",
        "timeout_height": "The block after which the provider can take its coins back.",
        "claim_txid": "The newest or the mined claim, if any.",
        "code": "The error code of a failure, or empty.",
        "detail": "Why it failed or what it waits for, for people.",
        "created_ms": "When it was started, in Unix milliseconds.",
        "ended_ms": "When it ended, if it has.",
    },
    "LoopOutList": {"": "The recent and the open loop outs.", "loop_outs": "The loop outs, newest first."},
    "LoopOutReply": {"": "One loop out.", "loop_out": "The loop out."},
    "LoopOutRequest": {
        "": "A loop out to start, with the provider that service.yaml names.",
        "key": "Your own name for it: printable characters. No other payment may have this key.",
        "sats": "What to pay through the channels. That less the cost comes back on the chain.",
        "channel": "The whole id of the channel that must pay. By default any may.",
        "max_cost_sats": "The most that it may cost. This can only lower the owner's limit.",
    },
    "LoopOutStatus": {
        "": "With `proving` and `done` the coins are back. `failed` has paid nothing, and `lost` has got no coins."
    },
    "OwnInvoice": {
        "": "An invoice of a channel wallet.",
        "wallet": "The wallet's name.",
        "payment_hash": "Its payment hash, as used in paths.",
        "invoice": "The BOLT 11 text to give to the payer. Empty once `keep_channel_history` has deleted it.",
        "key": "The key with which it was created, if any.",
        "amount_msat": "The amount that it asks for.",
        "note": "Its description. For a sale, its route, and then any comment that a stranger wrote.",
        "status": "Where it stands.",
        "created_ms": "When it was created, in Unix milliseconds.",
        "expires_ms": "When it expires, in Unix milliseconds.",
        "paid_ms": "When it was paid, if it was.",
        "received_msat": "What has arrived, which may exceed the amount.",
        "preimage": "The payer's receipt, once it is paid.",
        "description_hash": "The hash that it has in place of the note, if any.",
        "doubt": "Why a cancelled invoice may have been paid before, for people. Usually empty.",
        "route": "The public route that made it, such as `l402:/paid`, or null. With one, `invoice` is empty.",
        "theft": "In the reply to `POST invoices`, as for an address. Otherwise empty.",
    },
}
