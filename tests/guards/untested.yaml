# The guards that fail no test when `make guards` switches them off, each with the reason.
# A key is the guard's name as `make guards` prints it.

# The air-gapped signer, oracles and pairing.
"cluster/features/oracles/signer/handler.py _of_oracles: proven.report is None": >-
  `_show` in oracles/process/follower.py gives a view without a report no attestation times, so `attested_fault` in
  cluster/protocol/oracles/freshness.py refuses it with the same tag.
"cluster/features/oracles/signer/rounds.py view: since is None": >-
  It is None only before the first query or once the last query has agreement, which must be older than `MAX_AGE_MS`
  here, so `_has_slept` in the same condition is true as well.

# A channel member.
"cluster/features/channels/signer/fellows.py receive: not isinstance(message.body, ChannelPayload)":
  The condition before it lets only the kind CHANNEL_FELLOW through, and `_decode` in
  cluster/protocol/messages/codec.py decodes every body of that kind as a ChannelPayload.
"cluster/features/channels/signer/paying/payment_quorums.py _read: not is_member":
  The call of `read_verdict` has already refused the same sender, in `_check_subject` of
  cluster/protocol/requests/approvals.py, because the wallet's charter and its group have the same members.
"cluster/features/channels/signer/paying/payments.py _parse: not isinstance(message.body, Request)":
  Every message comes from `_open` in the same file, which takes only the kind REQUEST, and `_decode` in
  cluster/protocol/messages/codec.py decodes every body of that kind as a Request.

# The protocol's messages, requests and members.
"cluster/protocol/requests/service/draft_checks.py check_conflict: txid is None": The next condition in `check_conflict`, `txid not in rivals`, raises the same error for None, because every key of `rivals` is a string.
"cluster/protocol/members/attempt.py link: len({author for author, _, _ in self.of_kind(Certified)}) < len(self.target.holders)": >-
  It only saves verifying signatures, since the next condition in `link` returns None unless every holder has a valid
  certificate among the same statements.

# The node.
"cluster/signer/node/deciding/people.py _acknowledge: stated is None": >-
  `receive` in the same file gets here only after it has stored the reply, or after `is_newer` has found a stored one.
"cluster/signer/node/policies/own_changes.py approve: pending is None": >-
  `knows` and `answer` in policies/policies.py pass on only the id of a pending change.
"cluster/signer/node/policies/own_changes.py cancel: pending is None": >-
  `knows` and `answer` in policies/policies.py, and `_own_changes` in payees/payee_removals.py, pass on only the id of
  a pending change.
"cluster/signer/node/policies/payees/payee_gate.py tick: error.code != RESTART_NEEDED": >-
  `opened` only imports modules and builds objects in memory, so its one StateError is that of `guarded` in
  cluster/process/late_imports.py, which has this code.
"cluster/signer/node/policies/payees/payee_rule.py _texts_with: (texts := self._edit(dossier, place).texts) is None": >-
  `_assess_amounts` and `_assess_lowering` in the same file first end or hold back a proposal whose edit has no texts.
"cluster/signer/node/policies/payees/payee_texts.py with_proposed: after is None": >-
  The loop around it in `with_proposed` is empty if `after` is None, so it only narrows the type.
"cluster/signer/node/wallets/drills.py _check_signers: not frozenset(ids) <= route.nodes": >-
  `_entry` in the same file admits only the charter's members, and `_main` in protocol/wallets/routes.py makes them all
  nodes of the main route.

# The channel log.
"lightning/log/promises.py check_height_is_free: height <= promises.state.height": >-
  Its only caller, `acknowledge`, next calls `apply` in lightning/log/validator.py, which refuses every height but the
  next with the same tag.
"lightning/log/updates.py check_reserve: after.theirs_msat < 0": >-
  The other side of the same `or` is then true as well, since `check_fee_paid` and, for commitment 0,
  `check_first_balances` in lightning/log/opening.py keep `had_msat` from being negative.
"lightning/log/validator.py _seen_htlc: fact.htlc is None": >-
  `open_ids` in lightning/log/paying.py returns only integers, so the last side of the same `or` refuses None too.

# The policy engine, the judge and transactions.
"policy/judging/proofs.py _is_empty: spend.proof is None": Only `judge` in policy/judging/judge.py leads here, and only if `_is_proof` has found a proof in the spend.
"policy/judging/deciding.py _people: not reasons": It only adds the sentence that a tier has all its approvers.

# Decoding, and choices that refuse nothing.
"cluster/protocol/members/statements.py read_statement: (current := upgraded(statement.body, Proposal | NodeProposal)) == statement.body": &twice >-
  Without it, the same bytes are decoded once more, and refused with the same error.
"cluster/protocol/messages/codec.py decode: (current := upgraded(data, kind)) == data": *twice
"cluster/protocol/messages/codec.py _body: (current := upgraded_body(data, KINDS[kind].body)) == data": *twice
"cluster/protocol/roster/serving_client.py default_client: (paired := paired_client(roster)) is not None": >-
  It picks the client that a device asks by default, and refuses nothing.
"cluster/features/channels/signer/membership.py fault: self.admits_loss and (lost := self.continuity.fault())": >-
  The next line refuses with the same tag, in other words.
