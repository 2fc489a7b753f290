page: lightning-threats.md
heading: A member's view of the chain

threats:
  - threat: freeze a member's backend, or silence its oracles, until a deadline passes
    defence: it exits and claims by any other member's headers and Merkle branches, and notices that it is behind
    tests:
      - test_attack_frozen_view.py

  - threat: show a longer false chain, in which the channel is closed
    defence: each member's view is kept apart, and none gives a fact or opens a preimage
    tests:
      - test_a_longer_false_chain_with_a_false_close_hides_no_deadline_and_gives_no_fact

  - threat: blind a member with the oracle keys of the host's device and f members
    defence: it refuses the wallet if it knows that they hold enough keys
    tests:
      - test_a_node_refuses_if_it_could_be_blinded_or_nobody_would_broadcast

  - threat: on mainnet, force an exit by a false chain
    defence: its headers need real work, also from an old fork point or after a lower difficulty
    tests:
      - test_shown_chains_on_mainnet.py

remains:
  - >-
    Members believe the fee rate of their first backend. An Electrum server that t−f of them share can, with the
    hostile members, make a claim pay half its amount as fee.
  - >-
    Members that all use one frozen backend see no close that it hides. They warn after 90 minutes, and only near a
    deadline that they know.
  - >-
    A member whose clock is two hours slow sees blocks late, and one that is four hours fast opens no preimage.
  - >-
    If a member could not see the chain when it stored an exit, it reports that exit as late only 12 blocks after
    the member last started, unless an HTLC forced the exit earlier.
  - >-
    After a change of the host, only an opening on mainnet checks again who holds the keys of a member's oracles.
  - >-
    A channel member cannot tell who holds an oracle's key, unless its policy calls it by a node's name or another
    member claims it. It checks that its oracles are independent enough before it joins, and afterwards only warns.
