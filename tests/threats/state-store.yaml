page: threats.md
heading: A state store

threats:
  - threat: reading policies, payees, amounts or names
    defence: objects are encrypted and padded, and their names are keyed hashes
    tests:
      - test_the_store_never_sees_a_field_nor_a_size_nor_a_name_twice

  - threat: altering, deleting, renaming or mixing objects, or presenting foreign ones
    defence: each object's owner, name and version are authenticated, and the records must chain to the head object
    tests:
      - test_damaged_in_any_object_and_at_any_place
      - test_damaged_an_object_is_gone
      - test_mixed_objects_of_two_times
      - test_mixed_an_object_under_another_name_or_version
      - test_mixed_a_batch_in_the_middle
      - test_swapped_another_nodes
      - test_swapped_another_cluster_of_the_same_seed

  - threat: presenting an old or empty store
    defence: the disk and the mark file show a later state
    tests:
      - test_stale_all_of_an_earlier_state
      - test_each_finding_stops_a_start_and_is_named
      - test_empty_what_was_written_is_gone

  - threat: blocking signing by silence, floods, false lengths, redirects or malformed responses
    defence: the store has its own thread, with one deadline and one byte limit
    tests:
      - test_nothing_of_the_store_holds_up_the_loop
      - test_a_store_that_dies_stops_no_signature_and_is_written_anew
      - test_a_hostile_server_costs_neither_memory_nor_time
      - test_no_answer_of_a_server_crashes_the_client
      - test_no_reply_crashes_a_reader
      - test_a_listing_that_never_ends_is_not_believed

  - threat: stopping the node with bad responses
    defence: a running node stops only for objects encrypted by its own key that are not in its own log
    tests:
      - test_a_store_that_goes_bad_stops_the_mirror_and_not_the_node
      - test_another_writer_on_an_earlier_state_stops_this_node_though_it_wrote_as_often

  - threat: invalid keys, versions or tables in a directory store
    defence: each value is checked when read, and reported as damage
    tests:
      - test_a_key_that_is_none_is_damage
      - test_a_version_that_is_none_is_damage
      - test_whoever_has_the_file_adds_nothing_to_its_layout

  - threat: planting files that make SQLite delete a node's file or crash
    defence: files are checked before SQLite opens them, although a race remains
    tests:
      - test_a_journal_that_names_another_file_takes_it_not_away
      - test_a_write_ahead_log_is_not_mapped

  - threat: a proxy's 404 posing as a missing object
    defence: only the VSS error code counts, not the HTTP status
    tests:
      - test_the_code_decides_and_not_the_status

  - threat: using one PostgreSQL login against another member's copy
    defence: each role has its own schema and table
    tests:
      - test_a_standbys_login_reaches_no_nodes_copy

  - threat: reading PostgreSQL's password from settings or errors
    defence: it is only in the password file
    tests:
      - test_a_password_is_refused_and_not_repeated
      - test_a_server_cannot_put_the_password_into_an_error
      - test_a_warning_at_login_is_not_printed

  - threat: impersonating the server
    defence: TLS is verified, and plain HTTP is allowed only locally; `doctor` fails for an unverified PostgreSQL that is in use
    tests:
      - test_a_new_store_on_another_machine_must_prove_its_name
      - test_tls_is_verified
      - test_a_url_that_is_none

  - threat: an older disk restored beside its store, or two running copies of one node
    defence: the store's head is ahead or the write conflicts, so the node stops
    tests:
      - test_ahead_an_older_disk
      - test_an_old_disk_beside_its_store_never_starts
      - test_another_writer_stops_this_node
      - test_forked_another_copy_wrote

  - threat: a response lost after a successful write
    defence: the retry finds that the write happened
    tests:
      - test_a_write_whose_answer_was_lost_is_found_to_have_happened

  - threat: a node's disk failing
    defence: its seed phrase and store restore the same log, and it signs once peers confirm that
    tests:
      - test_a_dead_disk_comes_back_from_either_store

  - threat: recovery from a lagging or rolled-back store
    defence: the anchor or peers detect it like any rollback
    tests:
      - test_a_store_that_lags_brings_back_a_node_that_its_peers_quarantine
      - test_an_anchor_that_knows_of_more_refuses_the_store
      - test_a_wallet_of_one_comes_back_with_its_budgets_used_up
      - test_a_wallet_of_one_makes_no_old_store_good_for_the_others

remains:
  - >-
    Whoever can write to a directory store between our file checks and SQLite's can crash the node, or delete its
    user's files. Use a server if that is a risk.
  - >-
    A hostile PostgreSQL server can exhaust a process's memory, and so stop a running node. libpq parses its
    replies, which have a deadline but no byte limit. Use VSS if you do not trust the operator that far.
  - >-
    A store's operator can prevent an unattended start by altering the store. It sees how many objects there are,
    their sizes in powers of two, and when they change. The token or login key links them to one user.
  - >-
    Only one VSS server was tested, the crate `vss-server` 0.1.0-alpha.0 with PostgreSQL 15: its own 36 tests, a 10
    MiB value, and mirroring and recovering a node. Tokens (`[jwt_auth_config]`), other servers and reverse proxies
    were tested only with a mock.
