# Enterprise 3-of-5: the security team's node. It uses only its own lists, limits amounts, fees and frequency, asks at
# low amounts, and freezes the wallet if anyone tries to pay a blocked address.

schema: 1
name: security
network: regtest
extends: base

lists:
  blocked:
    - bcrt1q44erg00w93c2rd78gue87fyhuntmpwff5cm26a

limits:
  fee: {max: 150_000sat, max_rate: 120sat/vB}

deny:
  - name: blocked
    when: {pays_any: blocked}
    then: freeze     # refuses everything until the owner runs `assent thaw`
    notify: true
  - name: hidden-data
    when: {carries_data: true}

tiers:
  - name: small      # twelve an hour for the wallet; further spends need approval
    when: {pays_only: [anyone, own], sent_up_to: 0.5btc, velocity: {window: 1h, count: 12}}
    then: approve
  - name: look-at-it # the owner must enter the number shown on the requesting device
    when: {pays_only: [anyone, own]}
    then: {ask: {match: true}}

change: {cooldown: 48h, payees: suppliers, amounts: true}    # the base's approvers must still agree

tests:
  wallet: {nodes: [treasury, operations, security, audit, cold], threshold: 3, me: security}
  cases:
    - {name: a small invoice, pay: {suppliers: 0.5btc}, listed: 30d, intent: desk, expect: approve}
    - {name: a larger one asks, pay: {suppliers: 2btc}, listed: 30d, intent: desk, expect: ask, tag: policy-ask}
    - {name: for the number, pay: {suppliers: 2btc}, listed: 30d, owner: true, intent: desk, expect: ask, tag: policy-ask-number}
    - {name: which is given, pay: {suppliers: 2btc}, listed: 30d, owner: {number: true}, intent: desk, expect: approve}
    - {name: a blocked address, pay: {blocked: 0.1btc}, owner: {number: true}, intent: desk, expect: refuse, tag: policy-deny}
    - {name: data, pay: {suppliers: 0.1btc}, data: true, listed: 30d, intent: desk, expect: refuse, tag: policy-deny}
    - {name: frozen, pay: {suppliers: 0.1btc}, listed: 30d, frozen: true, intent: desk, expect: refuse, tag: policy-frozen}
    - {name: a stranger fits here but not the base, pay: {stranger: 0.1btc}, intent: desk, expect: refuse, tag: policy-destination}
