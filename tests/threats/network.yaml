page: threats.md
heading: The network

threats:
  - threat: using an unknown or revoked key, or stealing a routing id
    defence: our ZAP handler is self-tested at every start, and the key is checked for every message
    tests:
      - test_unknown_key_is_refused
      - test_self_check_finds_a_socket_that_lets_strangers_in
      - test_a_revoked_key_is_not_heard_and_not_answered
      - test_a_stolen_routing_id_takes_nothing_over

  - threat: floods, oversize messages, and thousands of unfinished connections
    defence: sizes, rates and connections are limited before any signature check, and a flooding member is disconnected temporarily
    tests:
      - test_a_flood_meets_the_bucket_and_others_are_heard
      - test_oversize_is_refused_before_it_leaves
      - test_thousands_of_strangers_cost_nobody_anything
      - test_only_so_many_strangers_stand_at_the_gateway
      - test_the_crowd_at_the_gateway_is_thinned_where_it_is_thickest
      - test_strangers_at_many_addresses_do_not_break_the_handshakes_at_a_members_address
      - test_a_flood_is_hung_up_on_and_must_wait
      - test_a_member_that_floods_is_put_off_and_the_others_sign

  - threat: any malformed message or file
    defence: each parser fails promptly with its own error
    tests:
      - test_a_reader_answers_malformed_bytes_with_its_own_error
      - test_frames_of_any_number_and_size_leave_the_door_open

  - threat: loss, duplication, reordering and corruption
    defence: signed messages, sequence numbers and idempotent requests
    tests:
      - test_a_wallet_is_made_and_spends_in_any_weather

  - threat: a network partition, or a delayed order
    defence: parties reconnect, nonces expire after a minute, and approvals after 15 or at a restart, rejection or policy change
    tests:
      - test_after_healing_the_next_signature_comes_within_two_heartbeats
      - test_a_stale_order_is_not_obeyed
      - test_an_order_that_comes_after_its_owners_no_is_not_obeyed

  - threat: the internet provider or a Tor exit listens
    defence: connections are encrypted, and name no program
    tests:
      - test_an_eavesdropper_finds_txids_and_block_hashes_only_in_the_clear
      - test_our_version_names_neither_the_program_nor_the_machine

  - threat: somebody blocks the encrypted handshake
    defence: a payment waits, and what has a deadline goes to any peer
    tests:
      - test_with_the_handshake_blocked_the_wallet_syncs_and_only_an_urgent_transaction_leaves
      - test_blocked_handshake.py

  - threat: the DNS resolver learns which onion service is used
    defence: the name is sent only to the proxy
    tests:
      - test_without_tor_an_onion_name_fails_and_goes_to_no_resolver

remains:
  - >-
    A flood blocks new connections if it saturates the network or comes from 256 addresses. The latter does not
    block an address that a member has used since the coordinator started. Behind Tor or a proxy all share one
    address, and 256 new connections during a member's handshake break it. It costs the coordinator little memory
    and no existing connection. A coordinator that is short of CPU drops unauthenticated connections more slowly
    than they arrive, and each then costs memory for up to 15 s. Use a packet filter, a private network or a second
    coordinator.
  - >-
    A listener still sees that you use Bitcoin, and the sizes and times of packets, from which he may guess a block
    or a payment. A peer may recognise Assent by its requests.
