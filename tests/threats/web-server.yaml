page: threats.md
heading: A web server, a till or a webhook

threats:
  - threat: a removed till that goes on showing addresses, or its thief asking the coordinator
    defence: it verifies the links up to its removal, and gets no later one and few answers
    tests:
      - test_it_verifies_its_removal_and_learns_of_no_later_change
      - test_its_thief_gets_only_a_few_answers

  - threat: a stolen viewer requesting, approving or freezing
    defence: neither coordinators nor nodes accept that from a viewer
    tests:
      - test_a_viewer_cannot_ask_approve_freeze_or_vote
      - test_the_nodes_refuse_a_viewers_request_that_a_coordinator_passes_on

  - threat: using a forged, expired or foreign pass, or widening one by a caveat
    defence: its macaroon binds the hash, the longest priced prefix and an end time, and a caveat only narrows
    tests:
      - test_a_forged_or_foreign_macaroon_fails
      - test_a_pass_fails_elsewhere_too_late_or_with_another_preimage
      - test_a_pass_does_not_open_a_dearer_path_that_was_added_later
      - test_an_added_end_or_path_only_narrows

  - threat: taking the pass of an invoice that was seen on a screen or along its route
    defence: only the browser that asked has the macaroon, in a cookie that no script can read
    tests:
      - test_only_the_browser_that_asked_gets_the_pass
      - test_a_ticket_opens_nothing_unpaid_elsewhere_or_late

  - threat: a tip's comment or a path acting as more than text
    defence: pages escape it and run only their own script, and the books escape it
    tests:
      - test_what_visitors_and_owners_write_stays_text
      - test_a_tips_comment_reaches_the_owners_books_as_text

  - threat: reaching a paid page by `..`, an encoding, a forged header or a shared cache
    defence: ambiguous and unpriced paths are refused, and the proxy sets the headers
    tests:
      - test_a_doubtful_path_has_no_price
      - test_caddy_serves_only_the_path_that_was_judged

  - threat: taking a web server that is a receiver
    defence: coordinators show it one wallet, nodes take nothing from it, and the host answers only the requests on a short list
    tests:
      - test_receiver.py
      - test_its_files_and_passphrase_pay_nobody_change_nothing_and_fetch_no_savings

  - threat: taking a web server that is a client, with a `deny` rule for it
    defence: the policies refuse its payments, openings, closes and books; it cannot cancel others' stored invoices or closes, and its books give way to a dealer's
    tests:
      - test_stolen_web_server.py

  - threat: reaching the private API or a signer through the public listener
    defence: it is a separate application, which no signer loads
    tests:
      - test_no_private_route_answers_publicly
      - test_no_signer_loads_the_public_layers

  - threat: forging a webhook, or impersonating its receiver
    defence: each delivery has an HMAC, and TLS is verified
    tests:
      - test_the_receiver_of_the_guide_takes_our_events_and_no_forged_ones
      - test_only_a_trusted_certificate_for_the_right_name_is_accepted

  - threat: a receiver that stalls, redirects or replies without end
    defence: only that endpoint fails
    tests:
      - test_a_bad_reply_is_a_failure_of_that_endpoint_only

  - threat: a payment's text reaching a shell through `notify`
    defence: the command runs without one, and gets the event on stdin
    tests:
      - test_a_command_gets_the_event_but_no_shell_descriptor_or_secret

  - threat: a destination of notifications that is down, slow or hostile
    defence: only the notifier, which has no key, talks to it, and its messages wait in a bounded queue
    tests:
      - test_messages_wait_in_order_for_as_long_as_the_destination_is_down
      - test_a_flood_pushes_out_only_its_own_kind_and_that_is_said

  - threat: silencing the owner by stopping the computer that pays
    defence: every computer with a node notifies by itself, at destinations that its owner typed
    tests:
      - test_payouts_that_have_stopped_are_told_once_and_so_is_the_end
      - test_a_destination_that_a_standby_has_from_its_writer_is_not_its_own

  - threat: a name, note or key that a spreadsheet runs as a formula
    defence: the export escapes it
    tests:
      - test_a_csv_reader_recovers_any_text
      - test_no_formula_follows_a_character_at_which_another_locale_splits

  - threat: a standby's thief forging the record of a webhook
    defence: no record can name a command, a file or a header
    tests:
      - test_a_forged_record_brings_no_command_path_or_header

remains:
  - >-
    A receiver's thief pays nobody and changes no setting. Until it is suspended or removed, he can close channels
    once by a false lock, use up their books, have the node key sign an invoice with any text and date, whose
    preimage he knows, and cause false findings about sales. He sees its sales, the weekly sum of all public routes,
    the channels' size, what they can receive and why not more, the members, and for ever its wallet's on-chain
    transactions. He sees another wallet's name and members if a change of nodes named it, and its addresses if a
    roster link carries it as proof, as in a 2-of-4.
  - >-
    A standby's thief can forge a webhook. After the next takeover, the service posts events to its URL, which may
    be on loopback or a private network, though he chooses no header and sees no reply. He can likewise forge the
    names of approvers in the books, and a swap's provider, which becomes the default one.
  - >-
    `service.yaml` holds webhook secrets and ntfy tokens unencrypted, and may name a command that the service runs.
