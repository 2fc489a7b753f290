page: threats.md
heading: The coordinator

threats:
  - threat: substituting a transaction or output, or making its own request
    defence: nodes evaluate only what a client in the roster signed
    tests:
      - test_a_swapped_transaction_is_not_what_the_client_signed
      - test_a_request_signed_by_a_stranger_is_not_even_judged

  - threat: reusing old approvals, or choosing a nonce
    defence: verdicts and public nonces are signed for one request, and expire
    tests:
      - test_approvals_of_one_request_do_not_serve_another
      - test_an_approval_or_nonce_past_its_time_is_no_approval
      - test_a_nonce_that_its_owner_did_not_sign_is_refused

  - threat: changing the signer set
    defence: each signer checks order, size and membership, and the session id covers them
    tests:
      - test_signer_sets_that_are_too_small_doubled_unsorted_or_without_this_node

  - threat: replaying an order, or sending different ones to different nodes
    defence: a nonce serves one session, a repeat gets the stored bytes, and no signer is blamed
    tests:
      - test_the_same_order_again_gets_the_same_bytes_even_when_it_is_old
      - test_different_orders_to_different_nodes_convict_nobody_and_spend_each_nonce_once

  - threat: delaying an approval until the budget is exhausted, or using fewer nodes or other roles than required
    defence: each signer checks its policy and conditions when the order arrives
    tests:
      - test_a_policy_that_changed_its_mind_is_asked_at_the_order
      - test_conditions_on_the_quorum_bind_the_coordinator

  - threat: reporting a false result of a request or drill
    defence: nodes and clients verify the transaction or signatures
    tests:
      - test_a_final_that_proves_nothing_closes_nothing
      - test_the_client_believes_no_final_either
      - test_a_final_that_proves_nothing_counts_nowhere

  - threat: generating a key without all consents, or showing an address before all backups exist
    defence: each node checks all signed consents and acknowledgements
    tests:
      - test_keygen_with_forged_or_missing_consents_does_not_start
      - test_no_address_without_every_acknowledgement

  - threat: crashing a node with too many MuSig2 set-up results
    defence: the list must have one result per member, or nobody is named
    tests:
      - test_what_all_are_said_to_have_computed_is_as_long_as_they_are_many

  - threat: exhausting memory or disk
    defence: per-client quotas, and limits on sessions and complaints
    tests:
      - test_complaints_fill_neither_memory_nor_disk
      - test_asking_for_nonces_for_ever_keeps_one_batch
      - test_sessions_of_one_request_are_bounded

  - threat: forging, misapplying or delaying an approver's reply, or replaying an approval after a rejection or freeze
    defence: her signature covers the cluster, wallet, request and spend, the latest approval counts from its signed time, and none beats a rejection without a release
    tests:
      - test_only_people_of_the_roster_are_heard
      - test_a_forged_word_is_a_complaint
      - test_a_word_about_something_else_is_a_complaint
      - test_a_yes_of_before_a_freeze_that_was_held_back_until_after_it_does_not_count
      - test_an_old_yes_cannot_be_brought_back_after_a_no
      - test_a_word_held_back_counts_from_when_it_was_said

  - threat: showing an approver or client a false or duplicate wallet or request, or having used or unwatched addresses handed out
    defence: the device demands the authors' signatures, and replaces nothing
    tests:
      - test_a_wallet_without_proof_is_none
      - test_a_request_that_no_client_signed_is_not_read
      - test_what_the_members_have_not_signed_is_no_wallet
      - test_a_stolen_node_cannot_pass_off_its_own_wallet
      - test_a_wallet_that_one_node_made_alone_is_none
      - test_of_two_wallets_of_one_name_the_person_chooses
      - test_another_wallet_under_the_id_of_one_that_is_here_is_refused
      - test_used_addresses_are_known_by_the_word_of_the_nodes
      - test_an_old_word_of_nodes_counts_for_nothing

  - threat: falsely confirming delivery of a rejection, or hiding a freeze from some nodes
    defence: each node signs a receipt; without it, the sender is told and resends
    tests:
      - test_a_receipt_counts_only_with_its_nodes_signature_and_about_my_word
      - test_a_coordinator_that_hides_a_freeze_shows_itself_by_its_silence
      - test_a_receipt_is_its_nodes_alone

  - threat: forging or hiding a policy change or consent
    defence: a change waits for the consents that it needs, which bind the node, wallet, both digests and version
    tests:
      - test_only_another_node_announces_a_change
      - test_the_coordinator_cannot_put_anything_in_force
      - test_a_consent_is_for_one_change_of_one_node_about_one_wallet
      - test_announcements_that_are_dropped_block_a_change_that_needs_a_consent

  - threat: supplying a profile that takes minutes to compare
    defence: comparison has a step limit, and anything unproven counts as looser
    tests:
      - test_comparison_effort.py

  - threat: slipping an address past those who consent
    defence: every destination whose use changes is listed, and a payee file must be shown
    tests:
      - test_an_address_that_moves_to_another_list_is_shown
      - test_an_approver_consents_to_a_payee_file_only_with_that_file

  - threat: delaying, replaying or forging a freeze
    defence: a freeze is signed by its issuer, valid for an hour, and counted once from receipt
    tests:
      - test_a_freeze_that_was_held_back_counts_no_more
      - test_a_freeze_that_is_repeated_prolongs_nothing
      - test_nobody_takes_a_freeze_away_by_taking_its_id_first
      - test_nobody_else_freezes

  - threat: passing on an old freeze, or one with a false time left
    defence: it ends by its issuer's signed expiry and the receiver's policy
    tests:
      - test_a_freeze_that_does_not_run_is_ignored_and_uses_up_nothing
      - test_the_receivers_policy_caps_the_length_that_counts_from_the_signature

  - threat: disguising a message as a drill, reusing its signature or nonce, or running endless drills
    defence: nodes compute the message with a dedicated tag and key, a nonce serves once, and drills are limited
    tests:
      - test_the_challenge_is_no_transaction_and_its_key_is_no_address
      - test_an_order_is_checked_by_each_signer
      - test_a_nonce_serves_one_session_and_the_same_order_gets_the_same_bytes
      - test_ordering_for_ever_fills_no_disk
      - test_no_restart_and_no_other_drill_lets_one_be_ordered_for_longer
      - test_a_policy_says_how_many_a_day_and_a_restart_forgets_none
      - test_drills_proposed_at_once_are_no_more_than_the_policy_lets_be_signed
      - test_a_drill_that_went_well_is_written_down_once_however_often_it_is_brought_back

  - threat: as a rescue coordinator, getting something else signed or relaying other replies
    defence: the owner names it for one run, and the node accepts only a rescue under its own policy
    tests:
      - test_whoever_gathers_can_have_nothing_else_signed
      - test_whoever_gathers_cannot_go_on_with_another_request
      - test_a_node_that_nobody_named_is_not_heard
      - test_no_leaf_no_frozen_coin_and_no_strangers_coin_goes_that_way
      - test_a_nodes_rescue_is_refused_once_the_policy_knows_no_rescue
      - test_whoever_gathers_brings_no_other_word_than_a_yes_to_this_rescue
      - test_whoever_gathers_carries_no_word_about_an_everyday_spend
      - test_nobody_elses_yes_rescues_anything

  - threat: losing its disk during a request
    defence: nodes restore its state
    tests:
      - test_an_open_request_goes_on_without_its_client
      - test_a_finished_request_gets_the_stored_answer_under_its_id
      - test_a_request_that_waits_for_whoever_signs_last_is_put_together_again
      - test_what_nodes_alone_signed_is_put_together_by_a_new_coordinator
      - test_a_new_coordinator_with_an_empty_database_ends_the_same_request

  - threat: stalling, misreporting a request or blaming nodes, while another coordinator is honest
    defence: the client resends to the next one, and gives up only if all agree or nodes sign a refusal
    tests:
      - test_a_coordinator_that_lies_about_the_end_is_left_for_the_next
      - test_a_coordinator_that_stalls_is_left_for_the_next
      - test_a_drill_goes_on_with_the_next_coordinator_and_its_lost_answer_is_told_again
      - test_no_state_of_which_there_is_no_proof_ends_a_request_or_keeps_it
      - test_no_word_that_nodes_misbehaved_ends_a_request
      - test_an_old_question_to_an_owner_shown_for_ever_keeps_no_request
      - test_a_coordinator_that_nobody_asked_ends_nothing
      - test_no_lie_repeated_ends_a_request_while_owners_think
      - test_the_end_of_its_time_ends_a_request_whatever_the_other_says
      - test_of_a_state_that_is_found_to_be_false_nothing_counts
      - test_that_a_far_coordinator_carries_a_request_is_heard_though_the_client_turned_away
      - test_without_any_delay_a_client_says_nothing_without_end

  - threat: withholding a reply or freeze, hiding open items or lying about the time, while another coordinator is honest
    defence: devices query all coordinators and resend until nodes sign receipts; a request ends only when none disagrees
    tests:
      - test_a_word_that_the_evil_one_keeps_reaches_the_nodes
      - test_a_persons_freeze_that_the_evil_one_keeps_holds_everywhere
      - test_a_word_on_a_change_that_the_evil_one_keeps_reaches_its_node
      - test_no_lie_about_a_request_makes_a_word_of_it_be_said_no_more
      - test_a_command_looks_at_every_coordinator
      - test_a_command_looks_at_an_honest_one_that_is_farther_away
      - test_a_false_clock_keeps_nobody_from_speaking

  - threat: spoiling an honest coordinator's drill, to discredit nodes
    defence: each coordinator gets its own nonces, and a drill ends only by proof or when all responding coordinators agree
    tests:
      - test_whoever_has_the_request_of_a_drill_spoils_it_at_no_other
      - test_no_word_of_a_drill_makes_honest_nodes_look_as_if_they_did_not_sign
      - test_a_drill_that_takes_its_time_is_not_ended_by_two_lies

  - threat: exhausting another coordinator's nonces or sessions, or ordering at the same time
    defence: each has its own, and the transaction is booked once
    tests:
      - test_an_evil_coordinator_uses_up_no_nonces_and_no_sessions_but_its_own
      - test_one_request_driven_by_two_coordinators_is_one_request
      - test_orders_that_cross_do_not_thwart_each_other_for_ever

  - threat: giving a client two partly signed files, so that the external signer reuses its nonces
    defence: the client keeps the first file
    tests:
      - test_no_second_session_replaces_the_one_that_went_out

  - threat: ordering endless sessions, so that a node is blamed for reporting them
    defence: the node reports only the latest few
    tests:
      - test_sessions_that_one_coordinator_ordered_without_end_are_no_complaint_at_another

  - threat: sending a forged approval or false result, and denying it later
    defence: the node keeps it as evidence
    tests:
      - test_an_order_with_an_altered_entry_convicts_the_coordinator
      - test_an_end_that_finishes_nothing_convicts_the_coordinator

  - threat: sending thousands of altered, replayed, reordered or misdirected messages, also from a node, client or approver
    defence: nothing unapproved is signed, nothing crashes, memory does not grow, and an honest request still succeeds
    tests:
      - test_nothing_is_signed_that_was_not_approved_and_nothing_grows
      - test_no_altered_message_of_any_peer_crashes_a_machine_or_has_something_signed

  - threat: staying silent
    defence: nothing is signed, and every request expires
    tests:
      - test_a_request_nobody_can_sign_expires_cleanly

  - threat: hiding one node from the others
    defence: missing heartbeats raise an alarm
    tests:
      - test_a_node_that_the_coordinator_hides_is_an_alarm_at_all_others
      - test_heartbeats_that_are_kept_back_or_repeated_keep_nobody_alive
      - test_heartbeats_that_echo_nothing_new_keep_nobody_alive

  - threat: replaying a node's earlier queries, to use up its peers' answers
    defence: a query is valid for three minutes and answered once, and each boot id has its own allowance
    tests:
      - test_questions_of_earlier_lives_do_not_use_up_the_answers_of_this_one
      - test_questions_of_earlier_lives_do_not_use_up_the_answers_that_a_clock_needs
      - test_questions_repeated_do_not_use_up_the_answers_that_the_present_one_needs
      - test_a_question_of_an_earlier_life_repeated_without_end_leaves_the_present_one_its_answer

  - threat: replaying old heartbeats, so that honest nodes lose contact
    defence: without a fresh echo, a heartbeat is current only if its height exceeds the latest seen
    tests:
      - test_messages_of_lives_long_past_do_not_silence_two_nodes_for_good
      - test_a_message_of_a_past_life_repeated_hides_nobody_who_starts
      - test_two_nodes_that_sign_before_they_hear_each_other_still_come_to_hear_each_other

  - threat: repeatedly restarting or requesting state, to fill a node's connection
    defence: each item is sent once per 4 s, and one start counts per second
    tests:
      - test_a_coordinator_that_always_starts_is_not_told_everything_each_time
      - test_what_a_coordinator_asks_for_again_and_again_it_is_given_once_in_a_while

  - threat: isolating a recovered node so that it reuses a lineage, or framing it with an earlier message
    defence: a new lineage is at least the clock's current second, and no log head is reported without one
    tests:
      - test_a_node_that_is_recovered_again_within_seconds_begins_no_lineage_twice
      - test_a_node_that_is_recovered_twice_while_its_peers_are_hidden_begins_no_lineage_twice
      - test_a_node_that_is_recovered_twice_while_an_honest_peer_is_kept_blind_begins_no_lineage_twice
      - test_a_recovered_node_says_nothing_of_its_chain_before_it_knows_its_lineage

  - threat: a wait that ends at a node which was off when somebody cancelled
    defence: the node first reads what its coordinators hold
    tests:
      - test_a_cancelled_payee_stays_out_at_nodes_that_were_off
      - test_a_treasurer_cancels_a_loosening_whose_node_is_off

  - threat: a coordinator showing a refusal of a confirmation, and replaying it before or afterwards
    defence: only a final refusal is signed, and no answer means `pending`
    tests:
      - test_a_passing_fault_gives_no_signed_refusal_of_a_confirmation
      - test_a_confirmation_that_was_refused_cannot_succeed_later
      - test_an_unanswered_confirmation_is_never_called_unpaid

  - threat: a coordinator or node flooding the relay
    defence: each device has at most 8 calls open, and the event loop never waits for them
    tests:
      - test_no_device_or_coordinator_uses_up_the_calls_of_another
      - test_a_node_has_a_limited_number_of_calls_open
      - test_a_slow_service_holds_up_neither_the_node_nor_the_coordinator

  - threat: a coordinator withholding a signed batch until one of its payments is withdrawn
    defence: the smaller batch conflicts with the old one
    tests:
      - test_if_the_old_batch_is_mined_after_all_nobody_is_paid_twice

remains:
  - >-
    A coordinator can hide a node for up to a minute without an alarm, and a node that nobody has seen since
    start-up raises none. The alarm `peer-hidden` cannot tell a hidden node from one that is off or disconnected.
    After ten minutes, a silent computer also causes a message and an alert.
  - >-
    A node that was away catches up only on what its reachable coordinators hold. It can miss a cancellation that
    was made without a connection, and one from the last 15 seconds of a wait if its connection fails just then.
  - >-
    A freeze that all coordinators hide has no effect. The issuer sees that receipts are missing, and must contact
    the owners another way. Hiding it from a new or restored node goes unnoticed.
  - >-
    An approval from just before a freeze can be delivered after it, and only clocks tell which came first. If the
    approver's clock is two minutes fast, approvals from the two minutes before the freeze still count. If the
    node's clock was fast at the freeze, approvers' replies are void until the time that it showed then, even after
    a thaw.
  - >-
    Devices' calls and their answers are signed but not encrypted end to end, so any coordinator that carries one
    reads it.
  - >-
    A coordinator sees and stores every payment with its note, and the host of channels every invoice. Every client
    sees the amount, route and preimage of each Lightning receipt, which its books need.
