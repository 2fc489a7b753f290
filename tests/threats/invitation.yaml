page: threats.md
heading: An invitation

threats:
  - threat: intercepting every connection, giving one device another plan, or choosing the codes by opening last
    defence: the confirmation codes differ, and each opening must match its commitment
    tests:
      - test_a_man_in_the_middle_with_a_leaked_invitation_is_seen
      - test_one_device_with_another_plan_shows_other_words
      - test_the_last_to_open_cannot_choose_the_words
      - test_openings_of_another_length_are_no_openings

  - threat: retrying until the codes match
    defence: a device opens once per command, for one plan, and warns of repeats
    tests:
      - test_an_opening_leaves_for_one_plan_only
      - test_each_opening_is_stored_as_counted_before_it_is_sent
      - test_only_an_approval_resets_the_count_of_openings

  - threat: proposing a single-device wallet, a leaf, or parties that no screen shows
    defence: the plan is refused
    tests:
      - test_a_plan_for_one_device_is_not_taken
      - test_a_wallet_with_a_leaf_is_not_taken
      - test_nor_parties_that_no_screen_names
      - test_nor_a_role_that_no_screen_names

  - threat: making one screen display the code that another expects
    defence: errors are fixed codes, names are restricted, and custom policies are marked
    tests:
      - test_no_word_of_the_table_is_shown
      - test_names_cannot_move_the_cursor
      - test_a_custom_policy_is_marked_line_by_line_and_asked_about

  - threat: forging an approval
    defence: each is signed by a key in the plan
    tests:
      - test_no_table_invents_a_yes
      - test_a_yes_to_one_plan_is_none_to_another

  - threat: one malicious device inventing others
    defence: owners check two screens, and the address on all
    tests:
      - test_one_evil_device_deceives_nobody_who_looks_at_another
      - test_each_device_checks_a_code_that_the_first_device_cannot_show

  - threat: taking another device's name or keys, or adding a client as the pairing server
    defence: the device is rejected, and each client's node checks its key
    tests:
      - test_nobody_takes_a_seat_with_anothers_keys_or_name
      - test_a_client_whose_key_no_device_has_is_refused

  - threat: a first device putting in its own rescue address
    defence: every device shows it in full
    tests:
      - test_a_rescue_address_that_only_one_policy_has_makes_that_policy_custom
      - test_a_rescue_address_that_is_not_shown_makes_the_policy_custom

  - threat: using a leaked invitation to swap a newcomer's key
    defence: the two-word codes differ, except once in 2^22 commands
    tests:
      - test_a_thief_between_the_devices_gets_other_codes
      - test_a_thief_cannot_search_for_a_code_at_the_inviter
      - test_a_thief_who_comes_second_changes_nothing
