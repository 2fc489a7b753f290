"""The texts of the OpenAPI document's schemas for Lightning channels."""

from __future__ import annotations

__all__ = ["CHANNEL_SCHEMAS"]

_TRUSTED = "What the coins in channels still depend on, for people."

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
        "trouble": "Why it failed, or why its close does not proceed, or empty. It may quote the peer.",
        "trouble_code": "A code for that, or empty.",
    },
    "ChannelEnding": {"": "The kind of transaction that spent a channel's funding coin."},
    "ChannelList": {"": "The channel wallets that a token may use.", "wallets": "The wallets, by name."},
    "ChannelMember": {
        "": "A member of a channel wallet, as the host sees it.",
        "name": "The node's name.",
        "is_awake": "True if it answers the host.",
        "trouble": "What keeps it from its work, or empty.",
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
    },
}
