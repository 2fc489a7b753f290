page: threats.md
heading: A token or a connected app

threats:
  - threat: paying with a stolen token
    defence: it has at most its client's rights, and cannot approve, sign an intent, or choose coins or a recovery leaf
    tests:
      - test_stolen_token.py

  - threat: using a token beyond its scopes, wallet or payments
    defence: each route needs its own scope, and a token changes only its own payments
    tests:
      - test_each_route_needs_a_valid_token_with_its_own_scope
      - test_a_later_wallet_is_served_but_not_to_a_token_for_another
      - test_a_token_cannot_touch_or_retry_another_ones_payment

  - threat: using a revoked token, or approving its payments late
    defence: a revocation counts from the next request, and withdraws what is unsigned
    tests:
      - test_a_running_service_sees_creation_and_revocation_by_the_next_call
      - test_revoking_a_token_withdraws_what_is_unsigned_and_a_new_token_retries_it

  - threat: reading a token from the disk, a log or a metric
    defence: only its hash is stored
    tests:
      - test_the_secret_is_in_no_file_and_no_repr
      - test_no_secret_reaches_a_log_or_a_metric

  - threat: creating, widening or restoring a token by adding records, or from an unlocked terminal
    defence: its record needs the client's signature, which needs the passphrase, and a revocation is permanent
    tests:
      - test_added_records_neither_make_nor_widen_a_token
      - test_added_records_do_not_restore_a_revoked_token
      - test_an_unlocked_terminal_cannot_sign_a_token

  - threat: a token filling the queue, or taking all receiving addresses
    defence: its payments and unpaid addresses are limited, and the last tenth of the gap limit is the owner's
    tests:
      - test_a_token_has_limits_on_unsigned_and_on_queued_payments
      - test_a_program_leaves_addresses_for_the_owner_and_the_advice_frees_more

  - threat: malformed, oversize, slow or too many HTTP requests
    defence: strict decoding, deadlines and limits; a refusal stores nothing
    tests:
      - test_bad_input_is_refused_and_changes_nothing
      - test_a_large_body_is_refused_before_it_has_arrived
      - test_too_many_requests_stop_only_their_sender
      - test_slow_headers_slow_bodies_and_idle_connections_end
      - test_idle_connections_give_way_and_one_token_cannot_take_all

  - threat: a bug in the HTTP parser
    defence: the API runs in the wallet service, which has no share
    tests:
      - test_a_node_loads_exactly_the_listed_modules

  - threat: reading balances from `assent metrics` as another local user, over the network or by DNS rebinding
    defence: it always needs a token, and beyond loopback also TLS
    tests:
      - test_without_a_token_file_it_makes_one_and_keeps_it
      - test_unsafe_settings_are_refused_before_anything_listens
      - test_with_tls_and_a_token_only_the_health_is_open
      - test_it_answers_on_loopback_beside_idle_and_slow_connections

  - threat: calling a method without its scope, or reading another app's payments
    defence: scopes are checked first, and every read is limited to the connection
    tests:
      - test_each_method_needs_its_own_scope
      - test_an_app_pays_is_paid_and_is_notified_and_no_other_app_sees_it

  - threat: getting "failed" for a live payment, also by a race or an overload
    defence: the hash is looked up before any refusal, and an uncertain result gets no answer
    tests:
      - test_a_live_htlc_is_not_failed_by_a_timeout_an_expiry_a_limit_or_a_second_request
      - test_a_payment_that_waits_for_a_person_is_pending_until_the_answer
      - test_no_error_is_sent_while_a_later_request_is_about_to_store_the_payment
      - test_a_commit_that_outlasts_its_request_is_never_reported_as_failed

  - threat: forging or replaying an event, also after a restart
    defence: its date and signature are checked before decryption, and its id is remembered
    tests:
      - test_a_forgery_is_not_decrypted_and_does_not_block_the_true_event
      - test_a_replayed_event_is_not_carried_out_and_not_called_a_failure
      - test_a_failure_is_retried_by_a_new_event_but_never_by_a_replayed_one

  - threat: using a revoked connection
    defence: its token is checked at each message, response and notification
    tests:
      - test_a_revoked_connection_gets_nothing_more

  - threat: passing a daily sum by concurrency, waiting or a wrong clock
    defence: amount and fee cap are charged with the payment's record, and only a proven end frees them
    tests:
      - test_one_commit_cannot_pass_the_daily_sum_and_a_repeat_is_free
      - test_neither_days_nor_a_cancellation_nor_the_hosts_word_free_a_held_payment
      - test_a_paid_payment_counts_at_its_cost_for_a_day_whatever_the_clock_does

  - threat: using a link at the HTTP API or on chain
    defence: its record has no secret's hash, and names one channel wallet
    tests:
      - test_a_link_opens_nothing_of_the_http_api
      - test_a_connection_pays_only_through_the_channels_of_its_wallet

  - threat: listing connections, or using up their sockets
    defence: each has a secret URL and its own limits
    tests:
      - test_nobody_lists_connections_or_traffic
      - test_strangers_take_no_place_of_an_app

remains:
  - >-
    An open port. Anybody who can connect can read `/healthz` and `/openapi.json`, and a flood costs the wallet
    service CPU. Use a firewall or a proxy.
  - >-
    Two tokens with the scope `receive` can together take 900 addresses in a row that nobody pays, which is nine
    tenths of the gap limit. Programs and phones then get no new address until you free some.
  - >-
    A proxy can drop, delay or pretend to refuse an app's request, but cannot read or forge one. Whoever has a
    connection's relay URL can slow the public listener until it is revoked.
  - >-
    A receipt is for a hash. Another invoice with the hash of a paid one gets the same preimage, whatever its
    amount.
  - >-
    A connection with the scope `receive` can use up the client's allowance of unpaid invoices, as any such token
    can.
  - >-
    A token that is limited to one wallet can tell which payment keys the other wallets have used, and can use up a
    key before they do.
