page: threats.md
heading: A seed phrase or a backup

threats:
  - threat: loss of every disk, leaving t seed phrases and one printed backup
    defence: they restore t nodes, which sweep to the rescue address
    tests:
      - test_a_person_freezes_every_disk_burns_and_two_seed_phrases_rescue_everything

  - threat: a share or backup that went bad unnoticed
    defence: in a drill, each share signs a challenge and each node compares its copy
    tests:
      - test_every_node_shows_that_it_signs
      - test_one_node_whose_wallet_is_another_is_found

  - threat: a node restored from its seed phrase, without its history
    defence: every budget counts as exhausted until its window passes
    tests:
      - test_a_recovered_node_signs_nothing_that_has_a_budget_until_its_window_has_passed
      - test_a_copy_of_a_recovered_nodes_first_seconds_refills_no_budget

  - threat: a stolen device supplying a restored node's policy, or replaying an older one
    defence: only what that node's seed signed or sealed is offered, and the newest counts
    tests:
      - test_a_stolen_home_cannot_supply_the_phones_policy
      - test_an_older_note_never_displaces_a_newer_one_also_after_a_snapshot

remains:
  - >-
    Once a node has dealt, a threshold of the intended holders can compute its share, and shares from different
    failed changes add up.
  - >-
    If the address must stay after a theft, n-t+1 members of every epoch that included the stolen seed must take new
    seed phrases, and destroy every copy of the old ones. Those are on paper, in sealed files, on old disks, in
    state stores, in a phone's storage, and in its encrypted copy at the coordinator.
