page: threats.md
heading: A node's passphrase or memory

threats:
  - threat: a profile that looks different from what it does
    defence: invisible or bidirectional characters and lone carriage returns are rejected
    tests:
      - test_bad_yaml

  - threat: a core dump, swap, or a debugger run by the same user
    defence: the process is non-dumpable, and locks its memory if it may
    tests:
      - test_another_program_of_the_same_user_sees_nothing
      - test_a_crash_leaves_no_core
      - test_a_crash_of_a_real_process_leaves_no_core
      - test_memory_is_locked_whole_or_not_at_all
      - test_memory_is_locked_where_that_is_allowed

  - threat: secrets in a log, traceback or file
    defence: secrets print as dots, and are stored only encrypted
    tests:
      - test_no_traceback_of_keygen_and_signing_shows_a_secret
      - test_no_traceback_of_the_keys_shows_a_secret
      - test_no_secret_is_in_any_file_or_word

  - threat: unsafe file permissions
    defence: secrets, records and settings that others can read or write are rejected
    tests:
      - test_what_others_could_read_is_refused
      - test_words_that_others_could_read_are_refused

  - threat: another program of the same user
    defence: an approval needs the owner's proof
    tests:
      - test_a_yes_needs_the_owners_own_proof_over_this_very_request
      - test_a_proof_is_good_once_and_not_for_long

  - threat: using an unlock from a later terminal, or for more than payments
    defence: the token ends with its shell, and the node signs only listed kinds of message
    tests:
      - test_the_next_terminal_is_locked
      - test_nothing_else_is_signed

  - threat: another program paying through a partner's node
    defence: a confirmation needs the passphrase or an unlocked terminal, and the node signs no other bytes
    tests:
      - test_only_the_owner_has_an_instruction_signed
      - test_the_node_signs_nothing_but_a_wallet_request

  - threat: changing or suspending members from an unlocked terminal or the control socket
    defence: both need the passphrase
    tests:
      - test_only_the_passphrase_proposes_and_approves_but_anybody_at_the_socket_refuses
      - test_a_program_at_the_socket_cannot_suspend_anybody_without_the_passphrase

remains:
  - >-
    Do not snapshot a running node. The snapshot contains its share and nonces. Resuming it twice can also reuse a
    nonce, which leaks the share. That takes a snapshot from the 60 s between approval and signing, resumed within 5
    s or with all clocks set back. Linux reports a clone to the node only if the hypervisor and kernel support
    vmgenid, and peers notice two copies only when their heartbeats diverge.
  - >-
    Python's copies of secrets remain until the process exits. A hypervisor, a cold-boot attack or hibernation
    exposes them, as does swap unless the system allows locking 2 GiB. Assent blocks core dumps and debuggers on
    Linux, but only core dumps on macOS.
  - >-
    The warning of a weak passphrase knows mostly English words, and is shown only at a terminal.
  - >-
    A payment that an unlocked terminal authorised stays valid after `assent lock`, until a deadline that its author
    chose.
  - >-
    Whoever can use a node's control socket can refuse a change there, or withdraw that node's proposal, which
    restarts its delay.
  - >-
    A node in a container cannot see the shell of an unlocked terminal, so a copy of that token works until it
    expires.
  - >-
    Landlock keeps a coordinator from a node's files, but before Linux 6.2 it can still empty them. Outside a system
    service's sandbox, it can change its user's programs.
