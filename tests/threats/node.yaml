page: threats.md
heading: One node

threats:
  - threat: adding a payee with one stolen device, swapping its address or name, or replaying the proposal
    defence: each node demands two parties or its owner, a consent signs the whole proposal, and that serves once, even after a recovery
    tests:
      - test_one_stolen_device_adds_no_payee_however_often_it_consents
      - test_where_one_party_meets_the_rule_each_owner_must_consent
      - test_a_consent_does_not_move_to_another_address_or_name
      - test_a_replay_does_not_bring_a_removed_payee_back
      - test_a_proposal_from_before_a_recovery_or_a_joining_is_refused

  - threat: signing with fewer than t nodes
    defence: a FROST signature needs t shares
    tests:
      - test_every_subset_of_at_least_t_signs_and_no_smaller_one

  - threat: anonymously spoiling a signature, or sending nonces that are not curve points
    defence: the sender's signed message convicts it, and the others sign
    tests:
      - test_who_signed_a_lie_is_named_and_the_others_sign
      - test_nonces_that_are_no_points_convict_their_maker_and_stop_nobody

  - threat: up to n-t nodes spoiling sessions by silence, lies, delays, foreign nonces or false heartbeats
    defence: the coordinator chooses other signers, backs off, and blames nobody for silence
    tests:
      - test_two_of_three_with_every_bad_node
      - test_three_of_five_with_every_two_misdeeds
      - test_two_of_five_with_three_bad_nodes
      - test_late_answers_of_some_do_not_let_a_liar_serve_in_two_sessions
      - test_a_silent_signer_is_unreachable_never_a_culprit
      - test_a_bad_node_cannot_use_up_a_request_while_an_owner_thinks
      - test_honest_nodes_that_each_doubt_two_others_are_found
      - test_nobody_is_chosen_with_whom_another_does_not_sign

  - threat: with a client, filling the coordinator's disk with invalid requests
    defence: after one, that client's requests are parsed before they are stored
    tests:
      - test_a_client_cannot_fill_the_disk_with_nonsense
      - test_another_clients_request_is_not_put_away_by_one_under_its_id

  - threat: flooding a rebuilding coordinator with invented requests
    defence: each needs a client's signature and quota
    tests:
      - test_a_flood_of_what_a_node_claims_to_hold_leaves_nothing
      - test_only_what_an_enrolled_client_signed_is_taken_and_within_its_quota
      - test_a_wallet_without_every_acknowledgement_or_a_clients_wish_is_none

  - threat: with a stolen client, proposing a wallet under the id of one that the coordinator lost
    defence: a wallet that all members acknowledged takes precedence
    tests:
      - test_a_proposal_under_a_wallets_own_id_does_not_keep_the_wallet_out
      - test_a_wallet_that_one_node_acknowledged_for_all_with_keys_of_its_own_is_none

  - threat: keeping the coordinator busy or waiting with state reports or repeated late answers
    defence: reports are limited, answers are checked once, and partial signatures are awaited only where an external signer signs last
    tests:
      - test_ends_that_finish_nothing_are_looked_at_so_often_and_no_more
      - test_a_late_answer_that_is_repeated_is_looked_at_once
      - test_no_part_of_a_session_is_waited_for_where_nobody_signs_last

  - threat: fabricating evidence, or quarantining a node with its message from another cluster
    defence: only the accused's own signature in this cluster counts
    tests:
      - test_no_mixture_of_honest_messages_convicts_anybody
      - test_messages_of_two_requests_do_not_mix
      - test_another_wallet_roster_or_charter_is_no_proof
      - test_no_file_crashes_the_reader
      - test_what_a_node_said_in_another_cluster_puts_it_into_no_quarantine

  - threat: repeatedly raising and clearing an alarm with new lineages, to fill disks
    defence: after a few times per run, only the owner can clear it
    tests:
      - test_a_peer_that_is_doubted_and_settles_it_itself_for_ever_fills_no_disk

  - threat: sending malformed key generation messages
    defence: the coordinator runs ChillDKG's checks early, so blame is certain
    tests:
      - test_a_first_message_that_is_rubbish_names_its_sender

  - threat: requesting spends like a client
    defence: a node may request only a rescue, except through a wallet service
    tests:
      - test_a_node_asks_even_a_real_coordinator_for_rescues_only

  - threat: claiming another release, to escape a freeze or to gain anything by one
    defence: freezes cross releases, and such a machine still counts as switched off
    tests:
      - test_a_freeze_crosses_releases_and_holds_after_the_upgrade
      - test_freezes_make_no_refused_machine_count_as_present
      - test_a_refused_client_still_cannot_freeze

  - threat: freezing the wallet repeatedly
    defence: each issuer can freeze once in 30 days, for no longer than the receiver's profile allows
    tests:
      - test_an_issuer_freezes_a_wallet_once_in_thirty_days
      - test_it_uses_up_the_thirty_days_for_every_wallet_also_a_later_one
      - test_each_wallet_has_its_own_limit_and_its_own_thirty_days
      - test_the_profile_of_each_node_says_how_long_at_most

  - threat: burning fees during a freeze, by spends to the wallet itself
    defence: each frozen node asks its owner, and the fee limits apply
    tests:
      - test_a_tier_that_approves_asks_the_owner_and_says_why
      - test_an_approval_from_before_the_freeze_does_not_count

  - threat: reusing an approval after a freeze, or ending one by a thaw, clock change or restart
    defence: a freeze voids approvals except a rescue's, no command ends a remote one, and clock corrections extend it
    tests:
      - test_no_yes_of_before_a_freeze_serves_after_it
      - test_a_yes_of_before_a_freeze_no_longer_counts
      - test_a_freeze_leaves_the_yes_to_a_rescue_as_it_was
      - test_no_owner_ends_what_another_froze
      - test_no_clock_that_is_set_ends_it
      - test_clocks_end_nothing.py
      - test_a_freeze_that_is_heard_by_a_slow_clock_holds_in_full
      - test_no_clock_set_ahead_ends_a_freeze_or_a_cooldown_by_the_end_of_a_quarantine

  - threat: a stolen node claiming that the approver is suspended
    defence: its report frees only itself
    tests:
      - test_one_nodes_report_ends_it_at_no_other_but_each_owner_can

  - threat: one device changing other nodes' amounts, or undoing a later change
    defence: two parties or the owner consent, and a proposal serves once
    tests:
      - test_one_device_and_the_coordinator_change_no_other_node
      - test_a_replay_does_not_undo_a_later_change

  - threat: loosening or emptying a policy by removing payees
    defence: a removal must tighten, and one party removes 8 a day
    tests:
      - test_a_removal_never_lifts_a_deny
      - test_one_party_removes_eight_payees_a_day_until_it_is_suspended

  - threat: a malicious peer claiming that the node's log was longer
    defence: it must present the node's own signed message
    tests:
      - test_a_forged_statement_puts_nobody_into_quarantine

  - threat: a node padding its heartbeats to fill its peers' disks
    defence: outside signing, at most 1 KiB per 30 s is stored per peer
    tests:
      - test_a_node_that_fills_up_its_heartbeats_fills_no_disk

  - threat: a stolen phone or node withdrawing the payment that saves the coins
    defence: only the first device changes others' payments, except that a sole owner's devices can withdraw plain ones
    tests:
      - test_a_device_changes_only_its_own_payments
      - test_one_stolen_phone_does_not_keep_the_coins_from_moving

  - threat: a stolen node starting payments through the first device
    defence: it gains only what a stolen client has, and `door.payers` restricts the relay
    tests:
      - test_only_the_named_payers_pay

  - threat: a node paying under the name of a company's separate client
    defence: such a client answers only reads until its owner allows more
    tests:
      - test_a_client_that_took_no_calls_answers_only_reads_until_its_owner_allows_more

  - threat: a stolen device using up the client's quota, or all addresses
    defence: it may have 20 payments open and 40 transactions unsigned in an hour, and never the last tenth of the gap limit
    tests:
      - test_a_device_has_a_limited_number_of_unsigned_payments
      - test_a_device_cannot_use_up_the_clients_quota_of_failed_requests
      - test_devices_leave_the_last_addresses_to_the_first_device

remains:
  - >-
    A member can crash the coordinator with one endless message, which libzmq collects whole, or with large messages
    that fill its receive queue while it is busy. The memory limit (2 GiB, or the systemd unit's 1.5 GiB) then ends
    the process and protects the machine, except on macOS. A coordinator can crash a node or a device's command in
    the same ways, and a command such as `assent pay` has no memory limit. A member can also send at its rate limit
    indefinitely.
  - >-
    A malicious node can make its peers store up to 3 MB a day, plus 8 KiB per joint signature.
  - >-
    The three tiers bind only honest devices. Whoever can approve on home and the phone can pay any amount after 3
    days, and the rescue address at once.
  - >-
    A stolen partner's device can reject every payment above pocket money, but not the rescue.
  - >-
    A sole owner's stolen device can withdraw unsigned payments until it is suspended, but not a sweep, move,
    rescue, batch or token's payment.
  - >-
    Every node and approver can freeze a wallet for three days in every 30, or all wallets at once, including new
    ones. Several can take turns. Removing them ends that, but suspending does not. A restored node forgets who has
    had their turn.
  - >-
    A rescue outbids all stopped payments in one transaction, and does not outbid their payees' child transactions.
    So one payee, or a fee above `rescue.fee`, can hold up all those coins.
  - >-
    When a payment is refused, a single node can claim that its policy freezes one of the coins. Later payments may
    then wait for other coins, and a rescue sweeps that coin separately.
  - >-
    A node reports a mined transaction only if it never saw the request or refused it. A thief with enough shares
    and a client's key avoids that with a request that only asks or waits.
  - >-
    A thief with any joined computer and its passphrase can request payments with its own client. `door.payers` does
    not bind that client, but the policies do, including their `asked_by`.
  - >-
    The thief of a device can fill its quota on the board, so that its earlier stops miss a machine that lacks them.
  - >-
    Statements that expire soon free their quota, so a stolen member can grow the logs until it is removed.
  - >-
    A thief with a node's key can forge its holds, which bind that node until it has a new key.
