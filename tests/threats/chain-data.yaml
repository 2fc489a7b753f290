page: threats.md
heading: The chain backend or an oracle

threats:
  - threat: a peer omits a payment from its filters
    defence: two peers must agree, and saved peers that disagree are forgotten
    tests:
      - test_two_nodes_must_agree_and_both_must_be_there
      - test_remembered_liars_are_forgotten_when_another_node_disagrees

  - threat: a peer silently drops a payment
    defence: it counts as broadcast only with evidence
    tests:
      - test_row_01_a_payment_that_was_dropped_is_not_broadcast_and_a_bump_delivers_it

  - threat: a peer withholds new blocks
    defence: it is replaced or reported
    tests:
      - test_a_node_that_lags_is_replaced
      - test_a_node_far_behind_does_not_freeze_the_wallet_in_silence

  - threat: peers claim a high `feefilter`
    defence: the lower value counts, and a high one needs `--fee`
    tests:
      - test_a_fee_filter_raises_the_rate_only_so_far
      - test_a_fee_filter_far_above_the_blocks_is_not_paid_unasked

  - threat: a backend strips or alters the witness of a swap's claim
    defence: such a block is rejected, and refunds are recognised by their outputs
    tests:
      - test_coins_that_the_provider_took_are_not_said_to_be_back
      - test_an_altered_claim_is_no_refund_and_an_honest_backend_brings_the_receipt

  - threat: fewer oracles than `need` lie, with the coordinator's help
    defence: "`need` oracles must agree on each coin or block, and the highest balance that so many reach counts"
    tests:
      - test_one_liar_cannot_make_a_spent_coin_pass
      - test_one_liar_cannot_raise_the_balance
      - test_one_liar_with_the_coordinator_proves_no_block

  - threat: the coordinator repeats a statement, or uses one of another wallet, network or request
    defence: each is signed with the asker's challenge, and each key counts once
    tests:
      - test_the_coordinator_cannot_make_two_statements_of_one
      - test_a_second_statement_counts_only_if_it_is_valid_and_for_this_request

  - threat: the coordinator replays old attestations, or freezes the feed
    defence: the view ages, rules wait, and the owner is told
    tests:
      - test_a_replay_is_not_fresh
      - test_a_frozen_feed_ends_in_its_tag_and_the_owner_is_told_once

  - threat: the coordinator hides a spend, alters a proof or strips witnesses
    defence: a match of the attested filter needs its transaction or the whole block
    tests:
      - test_no_spent_coin_passes_as_unspent
      - test_a_hidden_spend_brings_the_whole_block_which_needs_its_witnesses

  - threat: the coordinator shows a longer chain that no oracle attests
    defence: only attested blocks are believed
    tests:
      - test_an_unattested_chain_with_more_work_displaces_nothing

  - threat: the coordinator hides deposits or silences the oracles, or one liar understates the balance, to get a laxer rule, a freeze, no notice or no rescue
    defence: missing facts and lower bounds never permit more or freeze, and a rescue needs no oracles
    tests:
      - test_missing_facts_are_never_more_permissive_than_the_truth
      - test_hidden_deposits_neither_freeze_the_wallet_nor_silence_a_notice
      - test_a_rescue_never_waits_for_oracles
      - test_one_liar_cannot_freeze_the_wallet_with_a_low_balance

  - threat: the oracles are eclipsed
    defence: the view is compared with the other members' tips and the usual rate of blocks
    tests:
      - test_a_view_is_behind_once_more_than_f_members_stay_three_blocks_ahead
      - test_mainnet_needs_six_blocks_in_four_hours

  - threat: a client drains the wallet below `keep` through unconfirmed change
    defence: a signed spend counts until a block spends one of its coins
    tests:
      - test_spends_of_unconfirmed_change_lower_the_balance
      - test_an_unconfirmed_spend_still_lowers_the_balance_after_a_snapshot

  - threat: a client and the coordinator collect statements long before a request
    defence: on mainnet, an air-gapped signer compares their blocks with the bundle's date
    tests:
      - test_an_air_gapped_signer_takes_no_statements_that_are_much_older_than_their_bundle

  - threat: an oracle signs two filters for one block
    defence: both attestations are stored as evidence
    tests:
      - test_two_filters_for_one_block_are_stored_once_as_evidence

  - threat: a thief names other oracles in the policy or an overlay
    defence: the change waits for the cooldown, and an overlay's oracles give its base no facts
    tests:
      - test_every_change_of_oracles_waits
      - test_an_extensions_oracles_give_its_base_no_facts

remains:
  - >-
    A node trusts its own stalled backend until the tip is 4 hours old, and only then turns to its oracles.
  - >-
    Signet's block signatures are not checked, only its proof of work.
  - >-
    Oracles behind one backend count separately, although one server can deceive them all. A running computer's node
    asks them, and refuses such a policy if it is a loosening that adds an oracle or lowers `need`. It cannot tell
    for an oracle that is silent, a policy given at set-up or a backend that changes later, which `assent doctor`
    reports. A phone knows only the oracles of its active policy, and an air-gapped signer does not check. The
    hashes of the backends' hosts are unsigned, so a coordinator or a node can falsify them, and two backends on one
    host look alike.
  - >-
    A spent coin can look unspent for 10 minutes, or 2 hours with `signs: each-block`. On an air-gapped signer that
    lasts until the request expires.
  - >-
    With `use: statements`, a node does not charge its budgets for payments that others signed without it. With
    `use: filters` it charges those that spend a coin that was proven to it, once it has had a fresh view of the
    chain.
  - >-
    While an honest oracle is away or takes more than 5 seconds, one liar can get a request refused by understating
    the balance.
  - >-
    The coordinator limits each node's queries, not their sum. Three flooding nodes can make an oracle drop the
    coordinator's other messages.
