# The settings of `make site`. The site loads nothing from other hosts, so it uses the reader's own fonts.
site_name: Assent
site_dir: build/site

theme:
  font: false
  features: [navigation.tabs, navigation.sections, navigation.indexes, navigation.footer, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}

# Only syntax that GitHub reads in the same way. The defaults would take `$`, `^` and `~` for markup.
markdown_extensions:
  - tables
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences

validation: {invalid_links: true, invalid_link_anchors: true}

nav:
  - Home: README.md
  - Start:
      - start/README.md
      - start/concepts.md
      - start/install.md
      - start/tutorial.md
  - Guides:
      - guides/README.md
      - Set up:
          - guides/start-and-join.md
          - guides/three-tiers.md
          - guides/pay-as-a-couple.md
          - guides/enterprise-3-of-5.md
          - guides/on-a-phone.md
          - guides/air-gapped-signer.md
          - guides/back-up.md
          - guides/inheritance.md
          - guides/your-own-node.md
          - guides/use-mainnet.md
          - guides/choose-a-scheme.md
      - Use:
          - guides/pay.md
          - guides/approve.md
          - guides/dashboard.md
          - guides/keep-the-books.md
          - guides/write-a-policy.md
          - guides/pay-from-a-script.md
          - guides/sell-a-page.md
          - guides/take-payments-in-a-shop.md
      - Lightning:
          - guides/hold-a-channel.md
          - guides/pay-an-invoice.md
          - guides/get-inbound-liquidity.md
          - guides/recover-channels.md
      - Operate:
          - guides/run-a-node.md
          - guides/monitor.md
          - guides/change-members.md
          - guides/survive-a-lost-server.md
          - guides/audit-a-cluster.md
          - guides/upgrade.md
          - guides/troubleshooting.md
      - Recover:
          - guides/recover.md
          - guides/rescue-everything.md
          - guides/restore-a-device.md
          - guides/replace-a-device.md
          - guides/leave-assent.md
  - Reference:
      - reference/README.md
      - reference/commands.md
      - reference/policy.md
      - reference/ready-policies.md
      - reference/config.md
      - reference/api.md
      - reference/events.md
      - reference/python.md
      - reference/nwc.md
      - reference/error-codes.md
      - reference/metrics.md
      - reference/file-formats.md
      - reference/glossary.md
  - Security:
      - security/README.md
      - security/limits.md
      - security/threats.md
      - security/lightning-threats.md
      - security/auditing.md
  - Internals:
      - internals/README.md
      - internals/architecture.md
      - internals/signing.md
      - internals/records-and-time.md
      - internals/members.md
      - internals/payments.md
      - internals/channels.md
      - internals/performance.md
