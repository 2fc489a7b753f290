# An enterprise 3-of-5 on one host: five nodes, a coordinator, and a client's wallet service with the HTTP API.
# Run ./compose-setup once, and then `docker compose up --detach --wait`: docs/guides/run-a-node.md.
# compose.store.yaml adds PostgreSQL as a state store.
#
# Before the set-up, which activates the policies in configs/enterprise/ or in $POLICIES:
# - For another network than regtest, change `network` in each policy and set NETWORK.
# - base.yaml demands a signed intent with each payment. To do without, remove its `intents:` line and the test cases
#   that expect a `policy-intent` tag.
# The set-up leaves in secrets/ each member's unencrypted passphrase (keep these out of the volumes' backups),
# roster.json for the approvers to accept, and api.pem, the API's self-signed certificate, valid for 825 days.
#
# Create the wallet, and approve it on all five nodes:
#   docker compose exec -T client assent keygen --name vault --threshold 3 --timeout 5s --datadir /data --passphrase-fd 0 < secrets/client
#   docker compose exec treasury assent pending --datadir /data
#   docker compose exec -T treasury assent approve ID --datadir /data --passphrase-fd 0 < secrets/treasury
# On each node, write the backup to /data with `assent backup show --out`, check it with `assent backup check`, and
# fetch it with `docker compose cp`. Then choose a chain backend, create a token, and call the API:
#   docker compose exec client assent chain use ssl://electrum.example:50002 --datadir /data
#   docker compose exec -T client assent token create shop --scope read --datadir /data --passphrase-fd 0 < secrets/client
#   echo "Authorization: Bearer $TOKEN" | curl --cacert secrets/api.pem -H @- https://localhost:8733/v1/wallets/vault/payments
#
# - The nodes have no route out of the host. For notifications, add `outside` to one node's `networks`.
# - An approver on the host sets `coordinators: {coordinator: tcp://127.0.0.1:7711}` in config.yaml.
# - `docker compose ps` shows each member's health. If one keeps restarting, read `docker compose logs`.
# - The nodes have no anchors, so nothing detects a restored snapshot of the whole host.
#
# No container engine has run this file. Its commands, set-up and health checks are tested as plain processes.
# Five containers on one host are one machine to a thief: whoever controls the host has every share and passphrase.
name: assent

x-member: &member
  image: assent
  pull_policy: never
  # Compose cannot make a secret private to the container's user, so the passphrase comes through a descriptor.
  entrypoint: [/bin/sh, -c, 'exec assent "$$@" --datadir /data --passphrase-fd 3 3</run/secrets/passphrase', assent]
  init: true
  restart: unless-stopped
  stop_grace_period: 30s
  healthcheck:
    test: [CMD, assent, health, --datadir, /data]
    interval: 30s
    timeout: 20s
    retries: 3
    start_period: 2m
  read_only: true
  tmpfs: ["/tmp:size=64m"]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Equal limits keep the memory out of swap.
  mem_limit: 1536m
  memswap_limit: 1536m
  pids_limit: 64
  ulimits: {core: 0, memlock: -1, nofile: 8192}
  logging: {driver: json-file, options: {max-size: 10m, max-file: "5"}}

x-node: &node
  <<: *member
  command: [run]
  networks: [cluster]
  depends_on: [coordinator]

services:
  treasury:
    <<: *node
    volumes: ["treasury:/data"]
    secrets: [{source: treasury, target: passphrase}]
  operations:
    <<: *node
    volumes: ["operations:/data"]
    secrets: [{source: operations, target: passphrase}]
  security:
    <<: *node
    volumes: ["security:/data"]
    secrets: [{source: security, target: passphrase}]
  audit:
    <<: *node
    volumes: ["audit:/data"]
    secrets: [{source: audit, target: passphrase}]
  cold:
    <<: *node
    volumes: ["cold:/data"]
    secrets: [{source: cold, target: passphrase}]

  coordinator:
    <<: *member
    build: {context: .., dockerfile: deploy/Containerfile}
    command: [coordinator, run]
    volumes: ["coordinator:/data"]
    secrets: [{source: coordinator, target: passphrase}]
    networks: [cluster, outside]
    ports: ["127.0.0.1:7711:7711"]  # for approvers

  client:
    <<: *member
    command: [service, run]
    volumes: ["client:/data"]
    secrets: [{source: client, target: passphrase}]
    networks: [cluster, outside]
    # HTTPS: a published port does not arrive at the container's loopback address, and any other address needs TLS.
    ports: ["127.0.0.1:8733:8733"]
    depends_on: [coordinator]
    mem_limit: 2048m
    memswap_limit: 2048m
    pids_limit: 256

networks:
  cluster: {internal: true}  # the nodes have no route out of the host
  outside: {}

volumes: {treasury: {}, operations: {}, security: {}, audit: {}, cold: {}, coordinator: {}, client: {}}

secrets:
  treasury: {file: secrets/treasury}
  operations: {file: secrets/operations}
  security: {file: secrets/security}
  audit: {file: secrets/audit}
  cold: {file: secrets/cold}
  coordinator: {file: secrets/coordinator}
  client: {file: secrets/client}
