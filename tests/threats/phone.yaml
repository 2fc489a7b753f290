page: threats.md
heading: A phone or its app

threats:
  - threat: an unknown device, or a replayed login
    defence: a roster key must sign a fresh challenge for this coordinator
    tests:
      - test_a_stranger_and_a_wrong_signature_are_turned_away
      - test_a_replayed_answer_proves_nothing

  - threat: idle or rapid connections, malformed or oversize messages, or a phone that floods or does not read
    defence: connections are capped before TLS, rate-limited and queued apart, and only the faulty one is closed
    tests:
      - test_who_opens_lines_too_quickly_waits
      - test_a_thousand_that_only_stand_there_keep_nobody_out
      - test_strangers_have_little_time
      - test_what_is_no_greeting_harms_nobody
      - test_malformed_frames_end_their_own_line_only
      - test_a_stranger_may_not_say_much
      - test_text_is_no_message
      - test_a_phone_that_floods_waits_and_others_do_not
      - test_who_does_not_read_gets_no_more_and_keeps_nobody_back
      - test_who_is_not_listened_to_waits_without_filling_memory

  - threat: a second connection from one phone
    defence: the newest wins
    tests:
      - test_the_newest_line_of_a_phone_wins

  - threat: a proxy reading or altering pairing traffic
    defence: it is encrypted under the invitation's secret
    tests:
      - test_only_the_invitation_opens_what_passes_to_the_table
      - test_without_the_invitation_nobody_is_heard

  - threat: another web page connecting to the gateway
    defence: the origin is checked, and nothing is available without the phone's key
    tests:
      - test_only_the_page_that_was_named_may_connect

  - threat: requesting other files from the gateway
    defence: only the page's own files are served
    tests:
      - test_a_browser_gets_the_files_and_nothing_else

  - threat: an altered page, in an installed release or at its host
    defence: it is not published, and every file's hash is checked before a key is used
    tests:
      - test_an_altered_page_is_not_written
      - test_a_release_with_one_altered_byte_does_not_start

  - threat: a compromised phone naming another host as its push service
    defence: the gateway connects only to known services
    tests:
      - test_only_push_services_are_connected

  - threat: a new release that the owner has not accepted
    defence: the pinned release is served; only the Android app protects against the host replacing the pinning file
    tests:
      - test_a_new_release_waits_for_a_yes_also_when_the_app_was_closed

  - threat: a thief of the first device serving other code, or linking to a page of their own
    defence: a gateway serves and names the page only on regtest and signet, and a linked page never asks for the seed phrase
    tests:
      - test_no_gateway_serves_the_page_where_money_counts
      - test_a_members_code_names_no_page
      - test_an_invitation_names_the_page_only_on_regtest_and_signet
      - test_a_page_that_a_restore_link_has_opened_never_asks_for_the_seed_phrase

  - threat: theft of a locked phone, or of a passkey from its account
    defence: the seed is encrypted under the passkey, and its copy is released only for a ticket
    tests:
      - test_the_seed_lies_sealed_and_opens_with_its_passkey_alone
      - test_a_parcel_is_given_for_its_newest_ticket_only

  - threat: theft of an unlocked phone, or a foreign or replayed passkey response
    defence: each approval and each change of gateway needs the passkey again
    tests:
      - test_a_payment_is_approved_only_with_the_passkey
      - test_a_phones_life_in_chromium
      - test_another_gateway_takes_the_passkey

  - threat: a thief setting a phone's clock to skip its cooldown
    defence: that clock counts only where a coordinator's agrees
    tests:
      - test_a_thief_cannot_skip_the_cooldown_by_taking_the_phone_offline

  - threat: reading the memory of a page left open
    defence: the share is wiped after signing, and the phone locks after ten minutes
    tests:
      - test_a_phone_joins_signs_and_signs_again_after_it_was_closed

  - threat: a browser clearing its storage
    defence: Safari tabs may not hold a share, and the gateway keeps an encrypted copy
    tests:
      - test_a_tab_of_safari_must_not_hold_a_share
      - test_a_phones_life_in_chromium

  - threat: a gateway paying, replaying a request or faking a balance
    defence: requests and responses are signed, and tokens are single-use
    tests:
      - test_the_gateway_can_neither_pay_nor_answer
      - test_a_payment_from_a_phone_is_made_once
      - test_a_replayed_confirmation_neither_pays_again_nor_is_refused
      - test_a_replayed_cancellation_stops_no_later_payment

  - threat: a request's text reaching a shell or push message
    defence: neither receives any
    tests:
      - test_the_owners_command_gets_names_and_nothing_else
      - test_a_phone_subscribes_and_is_rung

  - threat: an altered package or build tool, other code under a valid signature, or a new permission
    defence: the signature, the unsigned hash, the jars' hashes and the manifest are checked
    tests:
      - test_one_altered_byte_leaves_no_valid_signature
      - test_other_code_with_a_valid_signature_fails_the_check
      - test_a_copy_in_another_folder_zone_and_locale_builds_the_same_bytes
      - test_an_altered_jar_in_the_cache_gives_no_build
      - test_a_changed_manifest_gives_no_build

  - threat: a thief of the first device supplying the app's code
    defence: that device has no part of the app, and does not sign it
    tests:
      - test_neither_the_wheel_nor_the_page_that_a_gateway_serves_has_the_app
      - test_the_apps_listener_never_serves_the_page
      - test_a_device_of_a_cluster_does_not_sign_unless_it_is_on_regtest

  - threat: another machine at the gateway's address, another app at the tunnel, or a web view led to other code
    defence: the tunnel needs its token and the pinned key, and the web view loads only the package's files
    tests:
      - test_the_shell
      - test_an_apps_link_without_a_whole_pin_is_refused

  - threat: a link from another app
    defence: it only fills a field, never interrupts, and cannot restore or move the phone
    tests:
      - test_a_link_with_script_stays_text
      - test_a_payment_link_only_fills_send_and_only_after_unlocking
      - test_no_link_changes_the_screen_during_a_pairing
      - test_a_link_during_an_approval_or_a_half_filled_send_waits_on_the_home_screen

  - threat: a stranger at the app's listener, or the first device's disk
    defence: the pin admits nobody, and the TLS key is in no file
    tests:
      - test_the_pin_admits_no_stranger
      - test_strangers_at_both_listeners_share_one_limit_and_displace_no_member
      - test_the_tls_key_is_in_no_file

  - threat: a stolen ticket for notifications
    defence: it yields one bit, fetches no backup, and ends with the membership
    tests:
      - test_the_bells_ticket_and_the_backups_do_not_serve_for_each_other
      - test_a_removed_phones_ticket_gets_404_and_a_retiring_phone_keeps_its_own

  - threat: the first device loosening the policy of a phone that moves to the app
    defence: the old phone and the other nodes compare its digest, and warn
    tests:
      - test_home_cannot_drop_a_limit_of_the_phone_unnoticed

remains:
  - >-
    A phone's successor is compared with its policy only if one change removes the phone and adds the newcomer.
    Limits that only a phone has end when you approve its removal.
  - >-
    A keyboard can read a seed phrase that you type. An accessibility service can read the screen and press its
    buttons; only the app, from Android 16 on, shuts out those that do not declare themselves an aid.
  - >-
    Opening the phone app during a change of nodes unlocks its share for up to five minutes. Payments and dealing
    still need its owner's approval.
