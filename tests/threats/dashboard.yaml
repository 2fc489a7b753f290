page: threats.md
heading: The dashboard

threats:
  - threat: another web page calling, framing or caching it, also by DNS rebinding or from another local port
    defence: it listens on loopback, checks Host and Origin, wants a secret in a header instead of a cookie, and forbids frames and caches
    tests:
      - test_an_act_with_a_wrong_header_is_not_run
      - test_it_listens_on_loopback_and_answers_its_own_page
      - test_every_reply_forbids_frames_caches_and_other_origins

  - threat: another user reading the link from `ps` or the browser's history
    defence: the browser gets a private file, and a link works once, for 10 minutes
    tests:
      - test_the_browser_gets_the_link_in_a_private_file_and_not_as_an_argument
      - test_a_link_works_once_and_is_no_session
      - test_links_and_idle_sessions_expire

  - threat: approving or paying at an open page
    defence: each needs the passphrase, whose proof works once, and wrong tries are slowed down
    tests:
      - test_an_approval_needs_the_passphrase_and_the_number
      - test_freezing_is_free_and_each_unfreezing_needs_the_passphrase_anew
      - test_wrong_passphrases_are_slowed_down_and_a_proof_expires

  - threat: approving a newcomer whose key was swapped
    defence: the fingerprint is not shown, and two of its words must be typed
    tests:
      - test_a_newcomer_is_approved_only_with_the_words_on_its_screen

  - threat: reaching the control socket's tokens, lent keys or signatures through the page
    defence: only listed requests are passed on, with only their own fields
    tests:
      - test_the_page_reaches_no_token_key_or_signing_verb_even_with_the_passphrase

  - threat: paying other payees, rows or fees than were entered and reviewed
    defence: the draft is parsed here and must match, and the approval goes only to a request with that PSBT
    tests:
      - test_a_draft_for_another_payee_is_not_offered
      - test_a_draft_whose_coins_are_gone_pays_nothing
      - test_sending_approves_no_other_request
      - test_a_draft_that_is_not_what_was_entered_is_not_offered

  - threat: a name that leads to the wrong address
    defence: an address is never looked up as a name, an ambiguous name is refused, and the review shows the address
    tests:
      - test_a_name_that_looks_like_an_address_redirects_nothing
      - test_payees_are_listed_with_what_the_rules_say_and_paid_by_name

  - threat: markup or a formula in a name or note, an absurd amount or an endless history
    defence: the page makes only text nodes, the export is written anew and escaped, and amounts and waits are limited
    tests:
      - test_a_payment_needs_each_passphrase_and_the_number
      - test_the_history_is_searched_and_exported
      - test_a_hostile_first_device_gets_no_formula_into_the_export
      - test_values_that_the_page_cannot_show_do_not_reach_it
      - test_requests_do_not_pile_up_behind_a_slow_first_device

remains:
  - >-
    While a treasurer's dashboard is unlocked, its process holds that treasurer's key.
