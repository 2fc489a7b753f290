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
      - start/tutorial.md
      - guides/start-and-join.md
  - Guides:
      - guides/README.md
      - Set up:
          - start/install.md
          - guides/three-tiers.md
          - guides/pay-as-a-couple.md
          - guides/enterprise-3-of-5.md
          - guides/use-mainnet.md
          - guides/back-up.md
          - guides/your-own-node.md
          - guides/choose-a-scheme.md
          - guides/inheritance.md
      - Pay:
          - guides/pay.md
          - guides/approve.md
          - guides/pay-from-a-script.md
          - guides/dashboard.md
          - guides/keep-the-books.md
      - Policies:
          - guides/write-a-policy.md
      - Devices and members:
          - guides/on-a-phone.md
          - guides/air-gapped-signer.md
          - guides/change-members.md
          - guides/replace-a-device.md
      - Lightning:
          - guides/pay-an-invoice.md
          - guides/hold-a-channel.md
          - guides/get-inbound-liquidity.md
          - guides/sell-a-page.md
          - guides/take-payments-in-a-shop.md
      - Operate:
          - guides/run-a-node.md
          - guides/monitor.md
          - guides/survive-a-lost-server.md
          - guides/audit-a-cluster.md
          - guides/upgrade.md
          - guides/troubleshooting.md
      - Recover:
          - guides/recover.md
          - guides/rescue-everything.md
          - guides/restore-a-device.md
          - guides/leave-assent.md
          - guides/recover-channels.md
  - Reference:
      - reference/README.md
      - Commands and settings:
          - reference/commands.md
          - reference/config.md
          - reference/policy.md
          - reference/ready-policies.md
          - reference/glossary.md
      - Programs and monitoring:
          - reference/python.md
          - reference/api.md
          - reference/nwc.md
          - reference/events.md
          - reference/error-codes.md
          - reference/metrics.md
      - Formats:
          - reference/file-formats.md
  - Security:
      - security/README.md
      - Overview:
          - security/limits.md
          - security/threats.md
          - security/auditing.md
      - Threats by feature:
          - security/lightning-threats.md
  - Internals:
      - internals/README.md
      - Overview:
          - internals/architecture.md
          - internals/codebase.md
          - internals/performance.md
          - internals/test-inputs.md
      - Protocol and storage:
          - internals/signing.md
          - internals/members.md
          - internals/records-and-time.md
      - Lightning:
          - internals/channels.md
      - Client:
          - internals/payments.md
