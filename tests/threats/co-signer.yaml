page: threats.md
heading: A co-signer or a recovery path

threats:
  - threat: a coordinator lists a node as an external signer to skip its verdict, or asks nodes outside the leaf
    defence: each node checks the order's signers and their nonces
    tests:
      - test_a_node_that_is_called_an_outsider_must_still_approve
      - test_an_evil_coordinator_makes_no_quorum_of_three_in_a_tree_of_two
      - test_a_node_outside_the_leaf_refuses_whatever_the_coordinator_says

  - threat: an external signer supplies nonces for only some inputs, or none
    defence: no node is asked
    tests:
      - test_half_of_its_nonces_are_none
      - test_without_its_nonces_nobody_is_asked

  - threat: an external signer signs incorrectly or returns a finalised file, or a coordinator alters the nodes' partial signatures
    defence: each partial signature and the whole transaction are verified against this request
    tests:
      - test_a_signature_that_is_wrong_is_the_outsiders
      - test_another_transactions_answer_is_not_taken
      - test_whoever_signs_last_may_join_the_parts_itself
      - test_a_coordinator_that_alters_the_nodes_part_is_not_believed

  - threat: an external signer reuses its nonces, to get another signature
    defence: the nodes' nonces serve one request
    tests:
      - test_new_nonces_are_a_new_request_and_ours_are_new_too

  - threat: a client or rescue coordinator reuses an external signer's nonces, to leak its key
    defence: each node signs only one request with them, ever, and a repeat gets the first file
    tests:
      - test_the_same_file_with_another_note_is_refused_whatever_the_coordinator_says
      - test_an_outsiders_nonces_serve_no_other_spend
      - test_they_are_refused_for_ever
      - test_the_same_file_with_another_note_gives_the_same_parts
      - test_what_it_committed_to_serves_one_rescue

  - threat: a client or node supplies signatures or nonces in an external signer's place, to stop a request or the coordinator
    defence: only that signer's own nonces count, one per input
    tests:
      - test_whoever_gave_no_nonces_cannot_sign_in_anothers_place
      - test_a_node_that_makes_up_an_outsiders_nonces_does_not_stop_the_others
      - test_parts_with_too_few_nonces_or_signatures_crash_no_coordinator

  - threat: filling memory with unfinished requests, or the disk with a repeated lie
    defence: partly signed requests have a 30-day quota, and evidence is stored once
    tests:
      - test_what_waits_for_the_last_signer_is_bounded
      - test_what_the_other_side_never_signed_stops_nobody_for_good
      - test_a_liar_that_repeats_itself_is_proven_once

  - threat: external signers form a quorum alone
    defence: charters allow that only in a leaf with a lock time
    tests:
      - test_a_senseless_charter_is_refused

  - threat: a stolen client uses a leaf
    defence: a node signs only through leaves that its policy names, under the wallet's limits and budgets
    tests:
      - test_a_policy_that_names_no_leaf_refuses_all
      - test_every_leaf_draws_on_the_same_budget

  - threat: a leaf refers to another wallet by a wrong key, or to one that members lack
    defence: it is refused before an owner is asked, and crashes nothing
    tests:
      - test_a_leaf_that_names_another_wallet_wrongly_is_refused_by_each_before_an_owner_is_asked
      - test_a_coordinator_outlives_a_wallet_that_cannot_be_read

  - threat: a leaf is used before its lock time
    defence: it is refused before anyone is asked, and by consensus
    tests:
      - test_a_lock_time_that_the_leaf_would_not_take
      - test_each_way_at_its_time_and_not_before

  - threat: two nodes derive different addresses from one charter
    defence: each checks its addresses against a library, and acknowledges the descriptor and addresses
    tests:
      - test_a_node_that_derives_other_addresses_never_finishes
