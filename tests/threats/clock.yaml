page: threats.md
heading: A clock

threats:
  - threat: shortening a cooldown or delay by a clock change, restart or peer correction
    defence: only time that certainly passed counts
    tests:
      - test_attack_cooldowns_and_replies.py
      - test_changes_evil.py
      - test_clock_rules.py
      - test_elapsed.py

  - threat: inventing the age of a phone's policy change, even together with a node
    defence: only a peer's signed answer counts, capped by the phone's clock, and the owner approves again
    tests:
      - test_the_phone_ignores_an_age_that_the_coordinator_signed
      - test_a_lying_first_device_cannot_shorten_the_phones_cooldown

  - threat: a restart, or a clock set forwards or back
    defence: the policy clock never runs backwards or too fast, a jump drops all nonces, and a gap counts only once peers or the owner confirm it
    tests:
      - test_nonces_do_not_outlive_a_restart_or_a_clock_jump
      - test_no_clock_but_the_owners_refills_a_budget
      - test_clocks_refill_nothing.py
      - test_policy_clock.py
      - test_story_clocks.py

remains:
  - >-
    Nothing defends against an owner who confirms a wrong clock, or the same wrong time on a node and min(t, n-1)
    peers, as by a shared time server. Confirming a clock also confirms that the time in between has passed,
    including after a recovery.
  - >-
    If an owner does not read the date above a passphrase prompt, a malicious peer and a forged clock refill a
    budget once per passphrase or passkey.
  - >-
    In an n-of-n wallet all peers may be malicious, so their confirmation of a clock proves nothing.
  - >-
    Only Linux reports sleep. Elsewhere, a clock that is set back by exactly the sleep's length stays trusted, and
    spends signed then later look older than they are.
