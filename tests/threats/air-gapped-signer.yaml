page: threats.md
heading: An air-gapped signer's bundles

threats:
  - threat: an altered, old, mixed or misaddressed bundle
    defence: each part is signed by its author, and names the request and device
    tests:
      - test_more_than_two_hundred_are_each_refused_with_a_sentence

  - threat: replaying nonces or an approval with other signers, nonces or messages, also to a device with broken randomness
    defence: each is bound to one session
    tests:
      - test_another_signer_set_order_nonce_or_message_is_another_nonce
      - test_reserved_nonces_serve_only_the_session_that_the_offline_node_signed

  - threat: a false date in a bundle
    defence: the policy clock does not advance, and the owner can override the date
    tests:
      - test_the_time_in_a_bundle_refills_no_budget
      - test_a_date_far_ahead_does_not_shut_the_device

  - threat: delivering an answer after a freeze
    defence: the online nodes sign last, and evaluate their policies again
    tests:
      - test_the_online_nodes_judge_again_when_the_answer_comes

  - threat: a power cut or restored disk
    defence: the device stores no nonce, and its peers return its latest log head
    tests:
      - test_after_a_power_cut_at_any_write_the_same_bundle_goes_on
      - test_a_restored_disk_repeats_no_nonce_and_is_found_out

  - threat: two bundles for a waiting signer's nonces, also after a restore or sleep
    defence: they are only in memory, sign once, and are wiped after a pause
    tests:
      - test_a_second_bundle_for_the_same_nonces_gets_no_signature
      - test_one_bundle_cannot_use_the_same_nonces_twice
      - test_lost_nonces_cost_two_trips_and_the_payment_goes_on

  - threat: loosening the policy in secret
    defence: the other nodes count the cooldown, from when they learn of the change
    tests:
      - test_the_other_nodes_count_the_cooldown_of_a_looser_one

  - threat: false dates that hide a change behind an older one
    defence: no change replaces another by its date, and a hidden change's cooldown does not run
    tests:
      - test_a_date_far_ahead_keeps_no_later_change_from_being_counted
      - test_a_cooldown_does_not_run_while_no_owner_could_cancel

  - threat: counting another offline signer's nonces as its approval
    defence: they meet a condition only if the signature is impossible without that device
    tests:
      - test_another_signers_nonces_meet_a_demand_only_where_it_must_sign

  - threat: a node that spoils bundles, pretends to be offline or floods
    defence: it affects only its own quorums, and has its own quota
    tests:
      - test_liars.py

remains:
  - >-
    A memory snapshot of a signer that waits for a second bundle can use a nonce twice, which reveals the share, if
    its disk is restored too and neither the clocks nor the kernel show it.
  - >-
    A waiting signer has wiped its seed and shares, but Python may leave copies of them or of the passphrase in
    freed memory. Keep it locked away.
  - >-
    A memory snapshot of an online signer, taken during a round trip, contains its nonces.
  - >-
    A malicious coordinator can withhold a cancellation of the signer's policy change, along with the report of
    every node that knows of it. The signer names the nodes whose report is missing.
  - >-
    A coordinator can keep the oracles' statements until the request expires, so the signer's balance may miss a
    payment that others signed since.
  - >-
    Any client or node may export bundles. It can thereby read pending policies.
  - >-
    The coordinator's transcript omits round trips. An audit therefore checks the signer's own records, but reports
    the signing orders that it answered as not proven.
  - >-
    A stolen coordinator can withhold links from an air-gapped signer, and forge the dates from which that counts a
    delay, so the owner must check that the delay has passed.
