"""The text of every rule about Lightning channels, by its tag. No profile can turn one into a warning.

The log and the claims enforce theirs in the package `lightning`. A test keeps this table complete.
"""

from __future__ import annotations

from typing import NamedTuple


class Rule(NamedTuple):
    """What a rule demands, and what an owner can do when it refuses."""

    demands: str
    advice: str


_FORCE = "close the channel by force, unless the machines were restored from a copy"
_HOST = f"the host or the peer is faulty or hostile; if it persists, {_FORCE}"
_ROOM = f"for our payment, wait or pay less; if the peer broke the channel's terms, {_FORCE}"
_OTHER_TERMS = "ask the peer for other terms, or change the `channels` section"
_FALSE_INVOICE = "an honest client orders no such invoice; check whether its key was stolen"
_CLAIM = "a coordinator is faulty, or the members' chain backends disagree; compare them with `assent status`"

AT_THE_VERDICT = {
    "policy-channel": Rule(
        "The wallet's profile has a `channels` section.",
        "run `assent policy new channels`, name your dealer in the file, and set it with `--wallet`",
    ),
    "policy-channel-request": Rule(
        "A client signed an unexpired request for exactly this opening or close, and funds its own channel.",
        "run the command again, from the same client",
    ),
    "policy-channel-client": Rule(
        "The client is in the roster, and in `opened_by` or `closed_by`. If suspended, it can only close by force.",
        "use another client, or name this one in the `channels` section",
    ),
    "policy-channel-dealer": Rule(
        "The book's dealer is in `dealers` and not suspended, and its channels stay within its cap. On mainnet it is "
        "not on the host's device.",
        "deal a book on a named device, close a channel, or change `channels.dealers`",
    ),
    "policy-channel-book": Rule(
        "The dealer signed the book for this wallet and network, and each lock is the book's for its use and number.",
        "deal a new book with `assent channel deal`",
    ),
    "policy-channel-book-bits": Rule(
        "A book has at most `book_bits` bits.", "deal a smaller book, or raise `channels.book_bits`"
    ),
    "policy-funding-max": Rule("A channel holds at most `max`.", "open a smaller channel, or raise `channels.max`"),
    "policy-channel-total": Rule(
        "All channels together hold at most `total`, whoever funds them. On mainnet the profile must have that key.",
        "close a channel, open a smaller one, or write or raise `channels.total`",
    ),
    "policy-channel-links": Rule(
        "On mainnet, a channel opens only if every member has reached f+1 members that listen and have a backend.",
        "run `assent channel listen HOST` on more members, and check their addresses and firewalls",
    ),
    "policy-channel-oracles": Rule(
        "On mainnet, a channel opens only if t+f members have a chain backend, and the host's device and f members are "
        "not known to hold enough oracle keys to blind or silence this member.",
        "give the member a chain backend, or other oracles",
    ),
    "policy-velocity-funding": Rule(
        "The channels that we fund stay within `funding`. A proposal counts from the member's verdict on.",
        "wait, open a smaller channel, or raise `channels.funding`",
    ),
    "policy-channel-accept": Rule(
        "A peer that opens a channel is in `accept.from`, and brings at least `accept.min`.",
        "change `channels.accept`, or open the channel yourself",
    ),
    "policy-channel-quota": Rule(
        "Peers open at most `accept.count` channels in `accept.window`, and a member approves 64 an hour at most.",
        "wait, or raise `channels.accept.count`",
    ),
    "policy-channel-safe-type": Rule(
        "A channel is of the final simple Taproot type, without zero-conf. Members build no other kind.",
        "have the peer open a private channel of the type `taproot`, without zero-conf",
    ),
    "policy-channel-funded": Rule(
        "A channel opens only if its funding coin has exactly the agreed script and amount, and is no coinbase.",
        "the peer is faulty or hostile; nothing of ours is in the channel, and it is given up after 2,016 blocks",
    ),
    "policy-channel-contest-delay-range": Rule(
        "After a forced close, the peer's coins wait at least `peer_delay` blocks, and ours at most `our_delay`.",
        _OTHER_TERMS,
    ),
    "policy-channel-terms": Rule(
        "Both sides' limits lie within `reserve` and `commitment_rate`, and the peer's keys are valid and not ours.",
        _OTHER_TERMS,
    ),
    "policy-onchain-no-channel-push": Rule("A channel that we fund gives the peer nothing.", _HOST),
    "policy-channel-exit-coin": Rule(
        "After an opening or a spend, a rescue too, confirmed coins that no signed transaction uses can pay every "
        "channel's forced close at `exit_rate`. Change counts once it is mined, and that of a funding "
        "already for its own channel. "
        "Once the wallet makes payments through channels, a spend also keeps what claiming their HTLCs costs.",
        "send the wallet another coin and let it confirm, or close a channel",
    ),
    "policy-onchain-initial-commitment-countersigned": Rule(
        "A funding transaction is signed only when a certified commitment lets us close its channel.",
        "wait until `assent channel show` says pending, and keep the members running",
    ),
    "policy-onchain-output-match-commitment": Rule(
        "Only a channel's own funding transaction pays its address. It pays the exact amount, and otherwise change.",
        "fund channels only with `assent channel open`",
    ),
    "policy-onchain-funding-not-replaced": Rule(
        "No other transaction spends the coins of a signed funding, until that is 2,016 blocks overdue.",
        "broadcast the funding transaction and wait for it, or use other coins",
    ),
    "policy-channel-abandoned": Rule(
        "A member never signs the funding of a channel that was given up, and never gives up one that it signed.",
        "open another channel, or close this one once it is funded",
    ),
    "policy-mutual-fee-range": Rule(
        "The closer can pay the fee of a mutual close, and ours is at most `close_fee`.",
        "offer a lower fee, or raise `channels.close_fee`",
    ),
    "policy-no-routing": Rule(
        "`forward` lists both channels of a forward, and gets its fee. A freeze, `receive_only`, a change of members, "
        "and a suspended member or dealer stop new forwards. The threshold must be above half the members.",
        "change `channels.forward`, or give the payee a new route hint",
    ),
    "policy-routing-balance-range": Rule(
        "Whichever forwards succeed, they take our balance in no channel below its `min` or above its `max`, and they "
        "total at most `open`.",
        "wait, rebalance the channel, or change `channels.forward`",
    ),
    "policy-routing-in-time": Rule(
        "The member's fresh view shows both channels of a forward open, our HTLC 12 blocks or more from its expiry, "
        "the incoming one within 2,016, and coins for every channel's exit and claims.",
        "check the chain backend and the wallet's coins with `assent status`",
    ),
    "policy-routing-witnesses": Rule(
        "A member approves a forward only if it verifies blocks' witnesses, on mainnet by a chain backend. An Electrum "
        "server could strip the preimage.",
        "give the member Bitcoin nodes or Bitcoin Core with `assent chain use URL --node`",
    ),
    "policy-payment-request": Rule("A client of the roster signed this order, for this wallet.", _HOST),
    "policy-offer-issuer": Rule(
        "An offer's invoice is signed by the offer's key or, if it has none, by the last key of one of its paths.",
        _FALSE_INVOICE,
    ),
    "policy-offer-amount": Rule(
        "An offer's invoice has the requested amount, which is price times quantity if the price is in bitcoin.",
        _FALSE_INVOICE,
    ),
    "policy-loop-terms": Rule(
        "A node in `loop_out.providers` signed the invoice. The output on chain has its hash, at most its amount, and "
        "a timeout 100 blocks ahead or more. The client is in `started_by`, if that is set.",
        "use another provider or client, or add this one to `channels.loop_out`",
    ),
    "policy-loop-fee": Rule(
        "A loop out's cost (provider, routing cap and mining fee) is at most `fee` plus `fee_share`, and within the "
        "member's part of `fees`.",
        "lower the routing cap, wait for lower fees or for the window, or raise these limits in `channels.loop_out`",
    ),
    "policy-loop-open": Rule(
        "All that loop outs owe stays within the member's part of `open`, and time frees nothing. A new or restored "
        "member counts it as used, and so do all once their number or quorum has changed.",
        "`assent status` on a member shows what it still lends; loop out less, let earlier loop outs finish, or, if no "
        "client is stolen, set `channels.loop_out.forgiven` to the present time, as in `2027-01-31 14:00 UTC`",
    ),
    "policy-loop-returned": Rule(
        "A claim spends only the output of the loop out's terms, to one unspent coin that the member sees on a "
        "change address below index 1,000, 6 blocks deep. It serves once.",
        "wait for the member's chain backend; if the coin is already spent, set `channels.loop_out.forgiven` there",
    ),
    "policy-payment-fee": Rule(
        "A payment's fee cap is at most `payments.fee` plus `payments.fee_share` of its amount.",
        "ask for a lower fee cap, or raise `channels.payments`",
    ),
    "policy-payment-expiry": Rule(
        "A payment's last block lies ahead, by at most `payments.blocks`.",
        "compare the members' chain backends with `assent status`, or raise `channels.payments.blocks`",
    ),
    "policy-payment-height": Rule(
        "A member approves a payment only while the log holds it or can still take it.", "pay the invoice again"
    ),
    "policy-payment-lapsed": Rule(
        "A member states that a payment has lapsed only if it never approved it, or has seen it fail.", _HOST
    ),
}  # fmt: skip
"""The rules that a member applies by its own profile and its own view of the chain."""

IN_THE_LOG = {
    "policy-log-order": Rule(
        "An entry follows the certified one, and a member acknowledges one entry for each height.", _HOST
    ),
    "policy-log-certificate": Rule("A certificate has valid acknowledgements of enough members.", _HOST),
    "policy-log-verdicts": Rule(
        "A new channel, a forward or a fact has valid and unexpired verdicts of enough members.", _HOST
    ),
    "policy-log-step": Rule(
        "A step names a known channel at the right stage, and a wallet has at most 128 channels.",
        "close a channel if the wallet is full; otherwise the host is faulty",
    ),
    "policy-channel-once": Rule(
        "No channel id, book, key index, funding coin or approval of a payment or forward serves twice.",
        "deal a new book, or make a new payment",
    ),
    "policy-channel-signers": Rule(
        "A quorum of members pre-signs each of our commitments, once, under the next unused exit lock.", _HOST
    ),
    "policy-channel-book-used-up": Rule(
        "A channel takes a commitment only while its book has the locks for the next one.",
        "replace the channel with `assent channel renew`",
    ),
    "policy-commitment": Rule("The peer signed the commitment that we built, from updates that follow BOLT 2.", _HOST),
    "policy-commitment-first-no-htlcs": Rule("The first commitments have no updates.", _HOST),
    "policy-commitment-initial-funding-value": Rule(
        "The funder can pay the push, the first fee and the anchors.", "open a larger channel"
    ),
    "policy-commitment-fee-range": Rule(
        "Only the funder sets the fee rate, within its range and the cap on the fee, and can pay it.",
        "wait for a lower rate, or close the channel; a higher `channels.commitment_rate` applies only to new ones",
    ),
    "policy-commitment-htlc-count-limit": Rule(
        "Each side keeps the other's limit on the number of its HTLCs, 30 at most.", _ROOM
    ),
    "policy-commitment-htlc-inflight-limit": Rule(
        "Each side keeps the other's limits on the amounts of its HTLCs.", _ROOM
    ),
    "policy-commitment-reserve": Rule(
        "Each side can pay its HTLCs and keep its reserve, and we would at twice the fee rate.", _ROOM
    ),
    "policy-commitment-dust-exposure": Rule(
        "Both dust limits lie between 354 and 1,062 sat. The HTLCs below 3,000 sat that we add or accept sum to at "
        "most a tenth of the channel, within 3,000 to 50,000 sat.",
        "ask the peer for another dust limit, or wait until small payments have ended",
    ),
    "policy-commitment-previous-revoked": Rule(
        "Each side has at most two live commitments, and the peer's secret fits its point and its shachain.", _HOST
    ),
    "policy-commitment-retry-same": Rule("Only the peer's newest commitment in the certified state is signed.", _HOST),
    "policy-commitment-spends-active-utxo": Rule(
        "Only a channel that is not closed, and whose exact funding coin is 6 blocks deep, takes updates.",
        "wait for 6 confirmations",
    ),
    "policy-commitment-payment-approved": Rule(
        "Our HTLCs belong to a payment that w members approved, have its hash, and sum to at most its amount and fee "
        "cap. None is added once the preimage is known. The only other HTLCs of ours are forwards.",
        _HOST,
    ),
    "policy-commitment-htlc-cltv-range": Rule("No HTLC of ours expires after the last block of its payment.", _HOST),
    "policy-commitment-payment-settled-preimage": Rule("Our HTLC is paid out only against its preimage.", _HOST),
    "policy-payment-ended": Rule("A payment ends only when it has no open HTLC, and with its true result.", _HOST),
    "policy-htlc-one-use": Rule(
        "Only an irrevocable incoming HTLC is accepted or forwarded, never both, and settled or failed, each once.",
        _HOST,
    ),
    "policy-preimage-paid": Rule(
        "A preimage is opened only for accepted HTLCs that have its hash and sum to the invoice's amount or more.",
        _HOST,
    ),
    "policy-htlc-fail": Rule(
        "An accepted HTLC is never failed. A forwarded one is failed only if we added no HTLC for it, or if members "
        "see that ours is gone and the log has no preimage.",
        _HOST,
    ),
    "policy-routing-balanced": Rule(
        "Our HTLC for a forward has the incoming one's hash, is no larger, and has 3,000 sat or more.",
        "the forward fails and nothing is lost; the payer must send 3,000 sat or more, and the route hint's fee",
    ),
    "policy-routing-cltv-delta": Rule(
        "Our HTLC for a forward expires 288 blocks or more before the incoming one, and at most 8 forwards are open.",
        "the forward fails and nothing is lost; the payer must follow the route hint, or try again later",
    ),
    "policy-routing-deltas-only-htlc": Rule("A forwarded HTLC is settled only with its preimage in the log.", _HOST),
    "policy-htlc-in-time": Rule(
        "A member opens a preimage only while it sees each funding coin unspent, and each accepted HTLC has 36 + 12t "
        "blocks left.",
        "the payment does not arrive, and the channel closes by force; the payer gets the money back",
    ),
    "policy-revoke-new-commitment-signed": Rule(
        "Our commitment is revoked only when the next has a valid pre-signature.", _HOST
    ),
    "policy-revoke-not-closed": Rule(
        "A secret is released only if enough members vouched that its commitment cannot be published.",
        "close the channel",
    ),
    "policy-exit-current": Rule(
        "A member never opens an exit lock before its current one, and none until commitment 0 is certified.", _HOST
    ),
    "policy-mutual-no-pending-htlcs": Rule(
        "A mutual close needs a certified state without HTLCs or pending updates.", f"wait, or {_FORCE}"
    ),
    "policy-mutual-value-matches-commitment": Rule(
        "A mutual close pays our whole balance to the wallet, less the fee of our own offer.", _HOST
    ),
    "policy-mutual-destination-allowlisted": Rule(
        "A mutual close pays the peer to a standard script that is not ours.", _HOST
    ),
}  # fmt: skip
"""The rules that every member applies alike, whatever its profile."""

FOR_CLAIMS = {
    "policy-sweep-duty": Rule(
        "A member signs a claim only for an output that it finds, unspent and ours, by its own view of the chain.",
        _CLAIM,
    ),
    "policy-sweep-inputs": Rule(
        "Only an anchor child or a second level has further inputs: one to three confirmed coins of this wallet.",
        _CLAIM,
    ),
    "policy-sweep-fee-range": Rule(
        "A claim's fee stays within the member's limit and half of what it secures, and the rest returns to us.", _CLAIM
    ),
    "policy-sweep-published": Rule(
        "A member stores and broadcasts only a fully signed close, commitment of ours, or claim that it rebuilt.", _HOST
    ),
}  # fmt: skip
"""The rules for the transactions that take a closed channel's outputs."""

RULES = AT_THE_VERDICT | IN_THE_LOG | FOR_CLAIMS
