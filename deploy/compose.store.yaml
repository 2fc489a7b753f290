# Adds PostgreSQL to compose.yaml, as a state store for the client and the nodes.
# It survives the loss of a member's volume, but not of the host. To turn it on, also after an earlier set-up:
#   STORE=1 ./compose-setup alice.json bob.json carol.json dave.json
#   export COMPOSE_FILE=compose.yaml:compose.store.yaml
#   docker compose up --detach --wait
#   docker compose stop client
#   docker compose run --rm client store use 'postgresql://client@store/assent?passfile=/data/pgpass&sslrootcert=/data/store.pem'
#   docker compose start client
# For a node, repeat the last three with its name in place of each `client`, and add `--only node` to `store use`.
#
# No container engine has run this file. Its script for the roles and its TLS are tested with a real PostgreSQL.
services:
  store:
    image: docker.io/library/postgres:17
    user: postgres
    # PostgreSQL wants a private key file, and Compose cannot make a secret private to the container's user.
    entrypoint: [/bin/sh, -ec, 'install -m 600 /run/secrets/store-tls /tmp/tls.pem; exec docker-entrypoint.sh "$$@"', store]
    command: [postgres, -c, ssl=on, -c, ssl_cert_file=/tmp/tls.pem, -c, ssl_key_file=/tmp/tls.pem]
    environment:
      POSTGRES_DB: assent
      POSTGRES_PASSWORD_FILE: /run/secrets/store-admin
    volumes:
      - store:/var/lib/postgresql/data
      - ./store-roles.sql:/docker-entrypoint-initdb.d/store-roles.sql:ro
    secrets: [store-admin, store-logins, store-tls]
    networks: [cluster]
    restart: unless-stopped
    healthcheck:
      test: [CMD, pg_isready, --host, 127.0.0.1]
      interval: 10s
      start_period: 1m
    read_only: true
    tmpfs: ["/tmp:size=64m", "/var/run/postgresql:mode=1777"]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    logging: {driver: json-file, options: {max-size: 10m, max-file: "5"}}

volumes: {store: {}}

secrets:
  store-admin: {file: secrets/store-admin}
  store-logins: {file: secrets/store-logins}
  store-tls: {file: secrets/store-tls}
