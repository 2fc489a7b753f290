# Alert rules for Prometheus. `assent pages reference/metrics#alerts` says what to do about each alert.
# After a change, run `promtool test rules alerts_test.yml`.
groups:
  - name: assent
    rules:
      - alert: AssentScrapeFailing
        expr: up{job=~"assent.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
      - alert: AssentProcessDown
        expr: assent_up == 0 and assent_required == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} is stopped or hangs."
      - alert: AssentNoCoordinator
        expr: assent_coordinator_up == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} cannot reach a coordinator."
      - alert: AssentTooFewNodes
        expr: assent_wallet_threshold{role="coordinator"} > ignoring (wallet) group_left assent_peers_connected
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Wallet {{ $labels.wallet }} has too few nodes online to sign."
      - alert: AssentNodeMissing
        expr: assent_peer_missing{peer!~"spare"} == 1  # add the other computers that are often off: "spare|laptop"
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} no longer hears {{ $labels.peer }}."
      - alert: AssentQuarantined
        expr: assent_quarantined == 1
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} seems to run on an old copy of its data, and signs nothing."
      - alert: AssentRollbackUnproven
        expr: assent_rollback_unproven == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} waits for its peers before it signs."
      - alert: AssentClockInDoubt
        expr: assent_clock_in_doubt == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} does not trust its clock, so budgets do not refill."
      - alert: AssentNoPolicy
        expr: assent_policies == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} has no policy, and refuses everything."
      - alert: AssentAlarm
        expr: assent_alarm{code!~"peer-hidden|rollback-unproven|chain-stands-still|policy-chain-.*|oracle-conflict|channel-.*"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} has the alarm {{ $labels.code }} about {{ $labels.about }}."
      - alert: AssentFrozen
        expr: assent_frozen == 1
        labels: {severity: info}
        annotations:
          summary: "Wallet {{ $labels.wallet }} is frozen at the {{ $labels.role }} {{ $labels.name }}."
      - alert: AssentManyRefusals
        expr: increase(assent_verdicts_total{decision="refuse"}[1h]) > 10
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} refused more than 10 requests in an hour."
      - alert: AssentInvalidMessages
        expr: increase(assent_invalid_messages_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} received invalid messages."
      - alert: AssentDrillDue
        expr: assent_drill_due == 1
        for: 60m
        labels: {severity: info}
        annotations:
          summary: "Wallet {{ $labels.wallet }} is due for a test signature."
      - alert: AssentStateStoreFailing
        expr: assent_state_store_up{role!="service"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The records of the {{ $labels.role }} {{ $labels.name }} do not reach its state store."
      - alert: AssentClientStoreFailing
        expr: assent_state_store_up{role="service"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The client {{ $labels.name }} cannot use its state store, so new payments wait."
      # Scrape each machine once, and give the clients of different clusters different names.
      - alert: AssentNotOneWriter
        expr: sum by (name) (assent_client_writer and assent_up == 1) != 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The client {{ $labels.name }} has no running writer, or more than one."
      - alert: AssentActsUnsettled
        expr: assent_state_store_unsettled == 1
        labels: {severity: critical}
        annotations:
          summary: "The writer of {{ $labels.name }} may lack a payment, a cancellation or a revocation."
      - alert: AssentChainBackendDown
        expr: assent_chain_backend_up == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} cannot reach its chain backend."
      - alert: AssentChainStale
        expr: assent_unhealthy_reason{code="chain-stale"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} has seen no new block for four hours."
      - alert: AssentViewNotFresh
        expr: assent_oracle_view_fresh == 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} has no fresh view of the chain for wallet {{ $labels.wallet }}."
      - alert: AssentOracleSilent
        expr: assent_oracle_up == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} does not hear oracle {{ $labels.oracle }}."
      - alert: AssentOracleConflict
        expr: assent_oracle_conflict == 1
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} has proof that oracle {{ $labels.oracle }} lied."
      - alert: AssentOwnOracleSilent
        expr: assent_own_oracle_signing == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} is an oracle, but signs nothing."
      - alert: AssentChannelAtRisk
        expr: assent_channel_finding{severity="critical"} == 1
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} finds {{ $labels.code }} in wallet {{ $labels.wallet }}."
      - alert: AssentSalesStopped
        expr: assent_channel_finding{code="channel-sales-stopped"} == 1
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} finds that a price or address of wallet {{ $labels.wallet }} cannot be paid."
      - alert: AssentChannelNeedsAttention
        expr: assent_channel_finding{severity="warning", code!="channel-sales-stopped"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} finds {{ $labels.code }} in wallet {{ $labels.wallet }}."
      - alert: AssentWalletFailing
        expr: assent_unhealthy_reason{code="wallet-failing"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} cannot work on a wallet."
      - alert: AssentServiceIncomplete
        expr: assent_unhealthy_reason{code=~"settings-unusable|http-not-listening"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} runs without a part of service.yaml."
      - alert: AssentClientHeld
        expr: assent_unhealthy_reason{code="programs-held"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.name }} may have missed payments, and waits for its owner."
      - alert: AssentWalletUnreadable
        expr: assent_wallets_readable == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A wallet's figures at the {{ $labels.role }} {{ $labels.name }} cannot be read."
      - alert: AssentPaymentStuck
        expr: assent_oldest_open_payment_seconds > 6 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Wallet {{ $labels.wallet }} has a payment that has been open for six hours."
      - alert: AssentPaymentsWithoutService
        expr: assent_oldest_open_payment_seconds > 0 and ignoring (wallet) assent_up == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Wallet {{ $labels.wallet }} has open payments, and no wallet service finishes them."
      - alert: AssentWebhookBacklog
        expr: assent_webhook_backlog > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Wallet {{ $labels.wallet }} has had undelivered events for half an hour."
