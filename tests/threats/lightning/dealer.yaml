page: lightning-threats.md
heading: The trusted dealer

threats:
  - threat: pass off a lock under another purpose, book or number, or replace the node key's
    defence: members build the label and check the Merkle branch, and the first lock stays
    tests:
      - test_a_member_shows_its_owner_only_a_clients_fresh_request_and_keeps_the_first_lock
      - test_attack_passed_off_lock.py

  - threat: pass the owners' cap by pending channels, changing quorums or a forced close's delay
    defence: each member counts its verdicts and unswept outputs against its part of `channels.total`
    tests:
      - test_a_hostile_member_and_changing_quorums_do_not_pass_the_cap
      - test_a_channel_that_was_closed_by_force_counts_against_the_cap_until_its_coins_are_back

  - threat: set a cap or a dealer at the approval, to avoid the consents of a loosening
    defence: the node refuses such terms
    tests:
      - test_terms_do_not_get_round_the_consents_of_a_loosening

  - threat: on mainnet, get a channel wallet approved like any other
    defence: the node demands its owner's acknowledgement
    tests:
      - test_unreviewed_channels.py

  - threat: on mainnet, open a channel without a cap, with a book from the host's device, or while members need the host or oracles
    defence: members give no verdict
    tests:
      - test_tags_on_mainnet.py

remains:
  - >-
    Members recognise the host's device only by the names `NAME`, `NAME-client` and `NAME-coordinator`, so they miss
    a dealer under another name, and refuse one that kept its name on another device.
  - >-
    Channels stay open if their dealer's device becomes the host later, because refusing that would stop a recovery.
