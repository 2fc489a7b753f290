# An enterprise 3-of-5 on one host: five nodes, a coordinator, and a client's wallet service with the HTTP API.
# Run ./compose-setup once, and then `docker compose up --detach --wait`: docs/guides/run-with-compose.md.
# compose.store.yaml adds PostgreSQL as a state store.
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
