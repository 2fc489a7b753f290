page: threats.md
heading: A request to sign a text

threats:
  - threat: passing off a spend as a proof
    defence: a request holds only a text and paths, and its one input has 0 sat
    tests:
      - test_no_signature_of_a_proof_is_valid_in_a_transaction_that_spends_a_coin
      - test_a_bip_322_psbt_in_an_ordinary_request_is_refused_even_if_the_owners_approve

  - threat: getting a login or a contract signed as a payment of 0 sat
    defence: only the people whom `proofs` names approve it
    tests:
      - test_no_tier_or_unlocked_terminal_approves_a_proof
      - test_no_grant_is_read_for_a_proof
      - test_asking_fewer_people_is_a_loosening

  - threat: showing one text and having another signed
    defence: hidden characters are refused, and an approval covers one request, with its text, paths and client
    tests:
      - test_an_approval_covers_only_one_request_of_one_client_in_one_wallet
      - test_a_node_refuses_an_invalid_claim
      - test_an_approval_covers_only_its_text_and_its_addresses

  - threat: a text that imitates the screen, or hides a part among blank lines
    defence: it is shown whole, in quotes or a frame
    tests:
      - test_a_text_is_shown_whole_within_one_screen_and_none_of_it_outside_the_quotes
      - test_each_command_shows_the_text_and_the_address_and_no_payment

  - threat: slipping a proof into a script's approval, or another text among reserves
    defence: a script must name the text, and only one client's requests with one text are approved together
    tests:
      - test_a_script_approves_a_proof_only_by_naming_its_text
      - test_a_program_for_small_payments_approves_no_proof
      - test_the_parts_of_reserves_take_one_passphrase_and_no_other_text_comes_along
      - test_one_passphrase_in_the_dashboard_covers_only_requests_with_one_text

  - threat: completing a proof after a freeze, or long after its approval
    defence: the policy is applied again before signing, and a proof expires
    tests:
      - test_a_freeze_stops_an_approved_proof_and_voids_its_approval
      - test_a_partly_signed_proof_ends_with_its_request

  - threat: evading a rejection with other addresses, or with nodes that were off
    defence: it covers the text in that wallet, and is passed on; a changed text is a new question
    tests:
      - test_a_refused_text_needs_whoever_refused_it_with_any_addresses
      - test_the_rejection_of_a_text_reaches_the_nodes_that_were_off

  - threat: proving with a couple's spare in place of the other partner
    defence: a proof waits for both partners as a large payment does
    tests:
      - test_one_partner_and_the_spare_prove_only_after_three_days
      - test_a_partners_refusal_keeps_the_spare_from_standing_in_for_that_text

  - threat: crowding out payments or their rejections
    defence: proofs have their own quota, and no rejection displaces another
    tests:
      - test_open_proofs_leave_the_quota_of_payments_alone
      - test_many_refused_texts_cover_no_other_text_and_no_payment
