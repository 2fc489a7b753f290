page: lightning-threats.md
heading: A stolen client or web server

threats:
  - threat: close one new channel after another by false locks, or get an honest client stopped by a wrong opening
    defence: the host stops a client at the first lock that t proven openings do not open
    tests:
      - test_false_locks.py

  - threat: as a suspended client, change an address, cancel an opening or have a false invoice paid
    defence: the host ignores a client that more than f members report
    tests:
      - test_suspended_clients.py

  - threat: passing an offer's grant by fees, tiny invoices, changing quorums or another offer
    defence: it covers one offer's id, and fees count against it
    tests:
      - test_attack_offer_grant.py

  - threat: paying a denied node through an offer that it signs
    defence: rules that restrict a node also match the signer
    tests:
      - test_a_deny_rule_matches_the_offer_and_its_signer

remains:
  - >-
    An offer names nobody. A denied payee can use another offer or a blinded invoice with a fresh key, so rely on
    allowlists. A stolen client can escape an offer's rules and grant by adding a field, if the issuer accepts that.
    It can also pay a grant's whole sum to the issuer and in fees. Members ignore an offer's expiry, since its
    issuer dates the invoices.
  - >-
    No policy keeps a stolen client from disrupting channels. Paying its own invoice with a false lock stops a
    channel until it closes by force, which costs you fees and dust. One payment can hit every channel. After that
    the host takes none of its invoices, but a new host knows only of suspensions. It can also stall payments,
    cancel or block openings and uploads of books, and change a peer's address or where the host listens. That ends
    once the host hears that enough members have suspended it, but it can still ask for forced closes, and use
    entries of the log for payments that it withdraws.
  - >-
    Any client that knows an invoice's hash can cancel or claim it while the host has not stored it, as with a
    public route's or a former host's. A receiver can cancel none, and claim one only if the host does not hold it
    in memory either, as after a restart. That can block its payment or cancellation, but redirects no coins.
  - >-
    Any client that is not suspended can make the host decline all offers, call a peer, or listen: only at
    `lightning_listen` if that is set, or else with `socks` only on loopback.
  - >-
    A channel wallet's first policy copies no delays, quorums or intents from the node's, and later deny rules and
    approvers apply only once the owner copies them. Oracles are copied only with `use: filters`; without them, a
    deny rule on the chain also applies to its rescue.
  - >-
    A phone relies on the first device to say whom your own invoice pays, whether a fetched invoice of the last ten
    minutes is new, and whether a payment funds a channel.
