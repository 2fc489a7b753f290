page: threats.md
heading: Crashes and forged records

threats:
  - threat: a full disk, failed sync or file size limit
    defence: the process exits, having sent only what was synced
    tests:
      - test_a_full_disk_stops_a_process_and_loses_nothing
      - test_a_sync_that_fails_stops_a_process_and_loses_nothing
      - test_a_file_that_may_not_grow_stops_a_process_and_loses_nothing

  - threat: a power cut, `kill -9` or restart
    defence: records are committed before messages are sent, messages are resent, and nonces are never stored
    tests:
      - test_every_request_is_signed_though_processes_are_killed_all_the_time
      - test_signing_survives_a_crash_at_every_step
      - test_keygen_survives_a_crash_at_every_step
      - test_kill_9_loses_nothing_committed
      - test_a_wait_goes_on_after_a_restart_and_no_clock_shortens_it
      - test_a_rule_freezes_the_wallet_and_only_the_owner_thaws_it

  - threat: records altered and rehashed, truncated or restored by someone with the disk
    defence: "`assent audit` compares databases with transcripts and peers' records"
    tests:
      - test_altered_and_hashed_anew_is_found
      - test_what_peers_wrote_down_shows_a_chain_cut_off
      - test_an_older_copy_alone_is_found_and_beside_the_newer_only_named
      - test_two_chains_of_one_node_are_a_fork

  - threat: a real or claimed loss of a disk, to hide a violation
    defence: the audit excuses only a coordinator's lost data, and nothing that a node's log shows
    tests:
      - test_an_honest_recovery_is_not_proven_and_no_violation
      - test_a_claim_to_be_rebuilt_explains_nothing_that_is_still_there
      - test_nothing_is_forgiven_to_nodes
      - test_a_lie_needs_no_records
      - test_a_violation_is_found_also_after_a_recovery
      - test_a_backdated_recovery_refills_no_budget

  - threat: files forged to clear their author, blame another party or stall an audit
    defence: only one roster is accepted, records count only where messages confirm them, and nesting is limited
    tests:
      - test_nobody_brings_a_roster_of_their_own
      - test_a_nonce_of_a_drill_under_the_record_of_another
      - test_one_nodes_word_makes_no_rescue_of_what_the_wallet_spent
      - test_nobodys_transcript_says_when_another_spoke_last
      - test_messages_within_messages_are_not_followed_without_end
      - test_a_file_whose_records_are_a_query_without_end_is_named_and_not_read

  - threat: a bug in our code, or crashes, lies, losses, rollbacks and wrong clocks together
    defence: thousands of audited simulations
    tests:
      - test_a_planted_bug_is_found
      - test_real_processes_leave_a_run_that_passes
      - test_the_audit_finds_nothing_against_the_honest
      - test_a_broken_guard_against_losses_is_found
      - test_a_seed_is_the_same_bytes_every_time
