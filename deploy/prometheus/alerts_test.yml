# Unit tests for alerts.yml: `promtool test rules alerts_test.yml`.
# Each series is normal for ten minutes. Its alert must be silent then, and must fire once the fault has lasted.
rule_files: [alerts.yml]
tests:
  - name: AssentScrapeFailing
    interval: 1m
    input_series:
      - series: up{job="assent", instance="a"}
        values: 1+0x9 0+0x20
      - series: up{job="other", instance="b"}
        values: 0+0x30
    alert_rule_test:
      - {alertname: AssentScrapeFailing, eval_time: 11m, exp_alerts: []}
      - alertname: AssentScrapeFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: assent, instance: a}
            exp_annotations: {summary: "a cannot be scraped."}
  - name: AssentProcessDown
    interval: 1m
    input_series:
      - series: assent_up{role="node", name="a"}
        values: 1+0x9 0+0x20
      - series: assent_required{role="node", name="a"}
        values: 1+0x30
      - series: assent_up{role="service", name="a"}
        values: 0+0x30
      - series: assent_required{role="service", name="a"}
        values: 0+0x30
    alert_rule_test:
      - {alertname: AssentProcessDown, eval_time: 11m, exp_alerts: []}
      - alertname: AssentProcessDown
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, role: node, name: a}
            exp_annotations: {summary: "The node a is stopped or hangs."}
  - name: AssentNoCoordinator
    interval: 1m
    input_series:
      - series: assent_coordinator_up{role="node", name="a"}
        values: 1+0x9 0+0x20
    alert_rule_test:
      - {alertname: AssentNoCoordinator, eval_time: 14m, exp_alerts: []}
      - alertname: AssentNoCoordinator
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, role: node, name: a}
            exp_annotations: {summary: "The node a cannot reach a coordinator."}
  - name: AssentTooFewNodes
    interval: 1m
    input_series:
      - series: assent_wallet_threshold{role="coordinator", name="a", wallet="main"}
        values: 2+0x30
      - series: assent_peers_connected{role="coordinator", name="a"}
        values: 2+0x9 1+0x20
    alert_rule_test:
      - {alertname: AssentTooFewNodes, eval_time: 19m, exp_alerts: []}
      - alertname: AssentTooFewNodes
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, role: coordinator, name: a, wallet: main}
            exp_annotations: {summary: "Wallet main has too few nodes online to sign."}
  - name: AssentNodeMissing
    interval: 1m
    input_series:
      - series: assent_peer_missing{role="node", name="a", peer="audit"}
        values: 0+0x9 1+0x20
      - series: assent_peer_missing{role="node", name="a", peer="spare"}
        values: 1+0x30
    alert_rule_test:
      - {alertname: AssentNodeMissing, eval_time: 9m, exp_alerts: []}
      - alertname: AssentNodeMissing
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, role: node, name: a, peer: audit}
            exp_annotations: {summary: "The node a no longer hears audit."}
  - name: AssentQuarantined
    interval: 1m
    input_series:
      - series: assent_quarantined{role="node", name="a"}
        values: 0+0x9 1+0x20
    alert_rule_test:
      - {alertname: AssentQuarantined, eval_time: 9m, exp_alerts: []}
      - alertname: AssentQuarantined
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, role: node, name: a}
            exp_annotations: {summary: "The node a seems to run on an old copy of its data, and signs nothing."}
  - name: AssentRollbackUnproven
    interval: 1m
    input_series:
      - series: assent_rollback_unproven{role="node", name="a"}
        values: 0+0x9 1+0x25
    alert_rule_test:
      - {alertname: AssentRollbackUnproven, eval_time: 24m, exp_alerts: []}
      - alertname: AssentRollbackUnproven
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, role: node, name: a}
            exp_annotations: {summary: "The node a waits for its peers before it signs."}
  - name: AssentClockInDoubt
    interval: 1m
    input_series:
      - series: assent_clock_in_doubt{role="node", name="a"}
        values: 0+0x9 1+0x25
    alert_rule_test:
      - {alertname: AssentClockInDoubt, eval_time: 24m, exp_alerts: []}
      - alertname: AssentClockInDoubt
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, role: node, name: a}
            exp_annotations: {summary: "The node a does not trust its clock, so budgets do not refill."}
  - name: AssentNoPolicy
    interval: 1m
    input_series:
      - series: assent_policies{role="node", name="a"}
        values: 1+0x9 0+0x25
    alert_rule_test:
      - {alertname: AssentNoPolicy, eval_time: 24m, exp_alerts: []}
      - alertname: AssentNoPolicy
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, role: node, name: a}
            exp_annotations: {summary: "The node a has no policy, and refuses everything."}
  - name: AssentAlarm
    interval: 1m
    input_series:
      - series: assent_alarm{role="node", name="a", code="spent-unheard", about="a"}
        values: _x10 1+0x20
      - series: assent_alarm{role="node", name="a", code="policy-chain-fresh", about="a"}
        values: 1+0x20
      - series: assent_alarm{role="node", name="a", code="oracle-conflict", about="a"}
        values: 1+0x20
      - series: assent_alarm{role="node", name="a", code="channel-at-risk", about="a"}
        values: 1+0x20
      - series: assent_alarm{role="node", name="a", code="peer-hidden", about="b"}
        values: 1+0x30
    alert_rule_test:
      - {alertname: AssentAlarm, eval_time: 10m, exp_alerts: []}
      - alertname: AssentAlarm
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, role: node, name: a, code: spent-unheard, about: a}
            exp_annotations: {summary: "The node a has the alarm spent-unheard about a."}
  - name: AssentFrozen
    interval: 1m
    input_series:
      - series: assent_frozen{role="node", name="a", wallet="main"}
        values: 0+0x9 1+0x20
    alert_rule_test:
      - {alertname: AssentFrozen, eval_time: 9m, exp_alerts: []}
      - alertname: AssentFrozen
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: info, role: node, name: a, wallet: main}
            exp_annotations: {summary: "Wallet main is frozen at the node a."}
  - name: AssentManyRefusals
    interval: 1m
    input_series:
      - series: assent_verdicts_total{role="node", name="a", decision="refuse"}
        values: 500+0x9 500+2x20
      - series: assent_verdicts_total{role="node", name="a", decision="approve"}
        values: 0+9x30
    alert_rule_test:
      - {alertname: AssentManyRefusals, eval_time: 9m, exp_alerts: []}
      - alertname: AssentManyRefusals
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, role: node, name: a, decision: refuse}
            exp_annotations: {summary: "The node a refused more than 10 requests in an hour."}
  - name: AssentInvalidMessages
    interval: 1m
    input_series:
      - series: assent_invalid_messages_total{role="node", name="a"}
        values: 3+0x9 3+1x20
    alert_rule_test:
      - {alertname: AssentInvalidMessages, eval_time: 9m, exp_alerts: []}
      - alertname: AssentInvalidMessages
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, role: node, name: a}
            exp_annotations: {summary: "The node a received invalid messages."}
  - name: AssentDrillDue
    interval: 1m
    input_series:
      - series: assent_drill_due{role="node", name="a", wallet="main"}
        values: 0+0x9 1+0x70
    alert_rule_test:
      - {alertname: AssentDrillDue, eval_time: 69m, exp_alerts: []}
      - alertname: AssentDrillDue
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: info, role: node, name: a, wallet: main}
            exp_annotations: {summary: "Wallet main is due for a test signature."}
  - name: AssentStateStoreFailing
    interval: 1m
    input_series:
      - series: assent_state_store_up{role="node", name="a"}
        values: 1+0x9 0+0x20
    alert_rule_test:
      - {alertname: AssentStateStoreFailing, eval_time: 19m, exp_alerts: []}
      - alertname: AssentStateStoreFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, role: node, name: a}
            exp_annotations: {summary: "The records of the node a do not reach its state store."}
  - name: AssentClientStoreFailing
    interval: 1m
    input_series:
      - series: assent_state_store_up{role="service", name="a"}
        values: 1+0x9 0+0x20
    alert_rule_test:
      - {alertname: AssentClientStoreFailing, eval_time: 11m, exp_alerts: []}
      - alertname: AssentClientStoreFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, role: service, name: a}
            exp_annotations: {summary: "The client a cannot use its state store, so new payments wait."}
  - name: AssentNotOneWriter
    interval: 1m
    input_series:
      - series: assent_client_writer{role="service", name="a"}
        values: 1+0x9 0+0x20
      - series: assent_up{role="service", name="a"}
        values: 1+0x30
    alert_rule_test:
      - {alertname: AssentNotOneWriter, eval_time: 11m, exp_alerts: []}
      - alertname: AssentNotOneWriter
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, name: a}
            exp_annotations: {summary: "The client a has no running writer, or more than one."}
  - name: AssentActsUnsettled
    interval: 1m
    input_series:
      - series: assent_state_store_unsettled{role="service", name="a"}
        values: 0+0x9 1+0x20
    alert_rule_test:
      - {alertname: AssentActsUnsettled, eval_time: 9m, exp_alerts: []}
      - alertname: AssentActsUnsettled
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, role: service, name: a}
            exp_annotations: {summary: "The writer of a may lack a payment, a cancellation or a revocation."}
  - name: AssentChainBackendDown
    interval: 1m
    input_series:
      - series: assent_chain_backend_up{role="service", name="a"}
        values: 1+0x9 0+0x20
    alert_rule_test:
      - {alertname: AssentChainBackendDown, eval_time: 14m, exp_alerts: []}
      - alertname: AssentChainBackendDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, role: service, name: a}
            exp_annotations: {summary: "The service a cannot reach its chain backend."}
  - name: AssentChainStale
    interval: 1m
    input_series:
      - series: assent_unhealthy_reason{role="service", name="a", code="chain-stale"}
        values: _x10 1+0x20
      - series: assent_unhealthy_reason{role="node", name="a", code="quarantined"}
        values: 1+0x30
    alert_rule_test:
      - {alertname: AssentChainStale, eval_time: 14m, exp_alerts: []}
      - alertname: AssentChainStale
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, role: service, name: a, code: chain-stale}
            exp_annotations: {summary: "The service a has seen no new block for four hours."}
  - name: AssentViewNotFresh
    interval: 1m
    input_series:
      - series: assent_oracle_view_fresh{role="node", name="a", wallet="main"}
        values: 1+0x9 0+0x20
    alert_rule_test:
      - {alertname: AssentViewNotFresh, eval_time: 24m, exp_alerts: []}
      - alertname: AssentViewNotFresh
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: critical, role: node, name: a, wallet: main}
            exp_annotations: {summary: "The node a has no fresh view of the chain for wallet main."}
  - name: AssentOracleSilent
    interval: 1m
    input_series:
      - series: assent_oracle_up{role="node", name="a", wallet="main", oracle="home"}
        values: 1+0x9 0+0x20
    alert_rule_test:
      - {alertname: AssentOracleSilent, eval_time: 19m, exp_alerts: []}
      - alertname: AssentOracleSilent
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, role: node, name: a, wallet: main, oracle: home}
            exp_annotations: {summary: "The node a does not hear oracle home."}
  - name: AssentOracleConflict
    interval: 1m
    input_series:
      - series: assent_oracle_conflict{role="node", name="a", wallet="main", oracle="home"}
        values: 0+0x9 1+0x20
    alert_rule_test:
      - {alertname: AssentOracleConflict, eval_time: 9m, exp_alerts: []}
      - alertname: AssentOracleConflict
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, role: node, name: a, wallet: main, oracle: home}
            exp_annotations: {summary: "The node a has proof that oracle home lied."}
  - name: AssentOwnOracleSilent
    interval: 1m
    input_series:
      - series: assent_own_oracle_signing{role="node", name="a"}
        values: 1+0x9 0+0x20
    alert_rule_test:
      - {alertname: AssentOwnOracleSilent, eval_time: 19m, exp_alerts: []}
      - alertname: AssentOwnOracleSilent
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, role: node, name: a}
            exp_annotations: {summary: "The node a is an oracle, but signs nothing."}
  - name: AssentChannelAtRisk
    interval: 1m
    input_series:
      - series: assent_channel_finding{role="node", name="a", wallet="ln", code="channel-exits-stopped", severity="critical"}
        values: _x10 1+0x20
      - series: assent_channel_finding{role="node", name="a", wallet="ln", code="channel-exit-coins", severity="warning"}
        values: 1+0x30
    alert_rule_test:
      - {alertname: AssentChannelAtRisk, eval_time: 12m, exp_alerts: []}
      - alertname: AssentChannelAtRisk
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: critical, role: node, name: a, wallet: ln, code: channel-exits-stopped}
            exp_annotations: {summary: "The node a finds channel-exits-stopped in wallet ln."}
  - name: AssentSalesStopped
    interval: 1m
    input_series:
      - series: assent_channel_finding{role="service", name="a", wallet="ln", code="channel-sales-stopped", severity="warning"}
        values: _x10 1+0x20
    alert_rule_test:
      - {alertname: AssentSalesStopped, eval_time: 12m, exp_alerts: []}
      - alertname: AssentSalesStopped
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: critical, role: service, name: a, wallet: ln, code: channel-sales-stopped}
            exp_annotations: {summary: "The service a finds that a price or address of wallet ln cannot be paid."}
      - {alertname: AssentChannelNeedsAttention, eval_time: 25m, exp_alerts: []}
  - name: AssentChannelNeedsAttention
    interval: 1m
    input_series:
      - series: assent_channel_finding{role="node", name="a", wallet="ln", code="channel-book-low", severity="warning"}
        values: _x10 1+0x20
      - series: assent_channel_finding{role="node", name="a", wallet="ln", code="channel-exit-coins", severity="info"}
        values: 1+0x30
    alert_rule_test:
      - {alertname: AssentChannelNeedsAttention, eval_time: 19m, exp_alerts: []}
      - alertname: AssentChannelNeedsAttention
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, role: node, name: a, wallet: ln, code: channel-book-low}
            exp_annotations: {summary: "The node a finds channel-book-low in wallet ln."}
  - name: AssentWalletFailing
    interval: 1m
    input_series:
      - series: assent_unhealthy_reason{role="service", name="a", code="wallet-failing"}
        values: _x10 1+0x20
    alert_rule_test:
      - {alertname: AssentWalletFailing, eval_time: 14m, exp_alerts: []}
      - alertname: AssentWalletFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, role: service, name: a, code: wallet-failing}
            exp_annotations: {summary: "The service a cannot work on a wallet."}
  - name: AssentServiceIncomplete
    interval: 1m
    input_series:
      - series: assent_unhealthy_reason{role="service", name="a", code="http-not-listening"}
        values: _x10 1+0x20
    alert_rule_test:
      - {alertname: AssentServiceIncomplete, eval_time: 14m, exp_alerts: []}
      - alertname: AssentServiceIncomplete
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, role: service, name: a, code: http-not-listening}
            exp_annotations: {summary: "The service a runs without a part of service.yaml."}
  - name: AssentClientHeld
    interval: 1m
    input_series:
      - series: assent_unhealthy_reason{role="service", name="a", code="programs-held"}
        values: _x10 1+0x20
    alert_rule_test:
      - {alertname: AssentClientHeld, eval_time: 14m, exp_alerts: []}
      - alertname: AssentClientHeld
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, role: service, name: a, code: programs-held}
            exp_annotations: {summary: "The service a may have missed payments, and waits for its owner."}
  - name: AssentWalletUnreadable
    interval: 1m
    input_series:
      - series: assent_wallets_readable{role="service", name="a"}
        values: 1+0x9 0+0x20
    alert_rule_test:
      - {alertname: AssentWalletUnreadable, eval_time: 19m, exp_alerts: []}
      - alertname: AssentWalletUnreadable
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, role: service, name: a}
            exp_annotations: {summary: "A wallet's figures at the service a cannot be read."}
  - name: AssentPaymentStuck
    interval: 1m
    input_series:
      - series: assent_oldest_open_payment_seconds{role="service", name="a", wallet="main"}
        values: 21000+0x9 21700+0x20
    alert_rule_test:
      - {alertname: AssentPaymentStuck, eval_time: 14m, exp_alerts: []}
      - alertname: AssentPaymentStuck
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, role: service, name: a, wallet: main}
            exp_annotations: {summary: "Wallet main has a payment that has been open for six hours."}
  - name: AssentPaymentsWithoutService
    interval: 1m
    input_series:
      - series: assent_oldest_open_payment_seconds{role="service", name="a", wallet="main"}
        values: 60+0x35
      - series: assent_up{role="service", name="a"}
        values: 1+0x9 0+0x25
    alert_rule_test:
      - {alertname: AssentPaymentsWithoutService, eval_time: 24m, exp_alerts: []}
      - alertname: AssentPaymentsWithoutService
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, role: service, name: a, wallet: main}
            exp_annotations: {summary: "Wallet main has open payments, and no wallet service finishes them."}
  - name: AssentWebhookBacklog
    interval: 1m
    input_series:
      - series: assent_webhook_backlog{role="service", name="a", wallet="main"}
        values: 0+0x9 4+0x40
    alert_rule_test:
      - {alertname: AssentWebhookBacklog, eval_time: 39m, exp_alerts: []}
      - alertname: AssentWebhookBacklog
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, role: service, name: a, wallet: main}
            exp_annotations: {summary: "Wallet main has had undelivered events for half an hour."}
