page: lightning-threats.md
heading: A payee or a stranger

threats:
  - threat: an address's server returns another amount, or leads into our network
    defence: the amount must be exact, and each connection goes to a checked public address
    tests:
      - test_attack_address_server.py

  - threat: an address or an offer gets a second invoice paid after a crash or a repeat, or answers with a paid one
    defence: only the first one stored is paid, and a used hash is refused
    tests:
      - test_a_crash_gets_no_second_invoice_paid
      - test_a_repeat_fetches_no_second_invoice
      - test_an_offer_that_answers_twice_is_paid_once
      - test_a_used_hash_is_no_success

  - threat: an offer's invoice has another hash, signer, issuer or price, or is the host's own purchase
    defence: each member verifies it, and it must repeat the client's request
    tests:
      - test_tags_of_offers.py
      - test_a_false_answer_for_an_offer_stores_nothing

  - threat: a payee inflates its blinded path's fee or delay
    defence: the order's caps cover the whole HTLC
    tests:
      - test_a_stolen_client_cannot_raise_the_caps_for_a_path
      - test_the_log_takes_no_htlc_of_a_host_that_ignores_the_caps

  - threat: filling a disk with a public route's invoices
    defence: none is stored until it is paid in full
    tests:
      - test_unpaid_invoices_store_nothing_and_spare_the_shops_allowance
      - test_only_a_whole_payment_is_stored_and_a_second_one_fails

  - threat: a payer alters its metadata, or the host invents or repeats its receipt
    defence: both have MACs, and a hash is booked once, with its preimage
    tests:
      - test_altered_metadata_is_failed_and_closes_no_channel
      - test_a_host_has_no_invented_altered_or_repeated_receipt_booked

  - threat: an invoice description posing as program output
    defence: it is escaped and marked unverified
    tests:
      - test_an_invoices_words_are_escaped_and_marked

  - threat: use up a book with false payments or reconnections
    defence: the host paces what pays nothing
    tests:
      - test_host_probes.py

  - threat: a payee's or app's description, message or link acting as more than text
    defence: it is bounded, escaped and never fetched
    tests:
      - test_hostile_texts_stay_text_and_the_link_is_not_fetched
      - test_an_apps_text_stays_text

  - threat: flooding a public route
    defence: nothing is stored, each caller and route has a limit, and quiet callers go first
    tests:
      - test_asking_for_invoices_fills_no_disk
      - test_a_quiet_buyer_goes_before_many_crawlers
      - test_idle_connections_and_a_silent_host_leave_space_for_passes

  - threat: using up a channel's book with the smallest tips
    defence: the tips pay more than a renewal costs
    tests:
      - test_using_up_a_book_with_the_smallest_tips_costs_more_than_a_renewal

remains:
  - >-
    Strangers can use up books by opening channels to a host that listens, within the ready policy's weekly quota.
  - >-
    Any peer in `channels.accept.from` can use up a book by withdrawing an offer that is no trial. A funded trial
    offer gets no signature.
  - >-
    Anybody with one of our invoices can jam a channel's 30 HTLC slots, and use a lock of its book every 20 s, with
    HTLCs that fail. Above `commitment_rate` those can also pass the cap on the fee, and force a close when they
    expire.
  - >-
    A SOCKS proxy resolves names itself, so it must refuse private addresses, as Tor does.
  - >-
    Whoever replaces an offer before you get it can copy its issuer's name.
  - >-
    A hostile host, or a node on the first payment's route, can keep a second payment of one invoice.
