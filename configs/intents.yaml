# Intents, for any node of a 2-of-3. Every spend must match an unused intent signed by one of your devices, so a thief
# who controls the computer that builds PSBTs can neither change nor repeat a payment. Create the intent on the phone
# with `assent intent make`, and send it with `assent pay --intent FILE`.

schema: 1
name: intents
network: regtest

lists:
  blocked:
    - bcrt1q44erg00w93c2rd78gue87fyhuntmpwff5cm26a

limits:
  amount: {sent: 0.5btc}
  fee: {max: 50_000sat, min_rate: 0.1sat/vB, max_share: 5%}
  velocity:
    - {window: 24h, sum: 0.6btc}

intents: {from: [phone-app]}     # `intents: required` accepts any client in the roster

deny:
  - name: blocked
    when: {pays_any: blocked}

tiers:
  - name: meant      # any recipient; the intent names it
    when: {pays_only: [anyone, own], sent_up_to: 0.05btc}
    then: approve
  - name: large
    when: {pays_only: [anyone, own]}
    then: {ask: {match: true}}

change: {cooldown: 24h}

tests:
  - {name: what was meant, pay: {stranger: 0.05btc}, intent: phone-app, expect: approve}
  - {name: nobody meant it, pay: {stranger: 0.05btc}, expect: refuse, tag: policy-intent}
  - {name: another device, pay: {stranger: 0.05btc}, intent: tablet, expect: refuse, tag: policy-intent-device}
  - {name: a satoshi less was meant, pay: {stranger: 5_000sat}, intent: {device: phone-app, pay: {stranger: 4_999sat}}, expect: refuse, tag: policy-intent-match}
  - {name: at a lower fee, pay: {stranger: 0.05btc}, intent: {device: phone-app, max_fee: 100sat}, expect: refuse, tag: policy-intent-fee}
  - {name: too long ago, pay: {stranger: 0.05btc}, intent: {device: phone-app, expired: true}, expect: refuse, tag: policy-intent-expired}
  - {name: once already, pay: {stranger: 0.05btc}, intent: {device: phone-app, spent: true}, expect: refuse, tag: policy-intent-spent}
  - {name: a large one asks as well, pay: {stranger: 0.2btc}, intent: phone-app, expect: ask}
