# An example config.yaml for a node's data directory. `assent init` writes the first lines; add other sections by hand.
# The node reads the file at start. It is not a policy and cannot authorise a spend: the policy is in the record log.

version: 1
role: node                      # set by `assent init`; do not change role, name or network
name: home
network: regtest

# The anchor file, best kept on another disk. It stores the log head at each commit, so the node can detect a rollback
# of its own disk and start without its peers (docs/guides/run-a-node.md). `assent init --anchor` creates the file
# and writes this line. If you add the line later, the file is written once enough peers have replied.
anchor: /media/key/assent.anchor

# The chain backend, for policy rules that need the chain and for `assent balance` on this node: a Bitcoin node that
# serves block filters, Bitcoin Core, or an Electrum server. Give one, or a list of backends that must agree
# (docs/guides/your-own-node.md). Without it, the node has no chain data.
chain: 192.168.1.5:8333

# Be a UTXO oracle: sign what the chain backend reports, for nodes that have none (docs/guides/run-a-node.md).
oracle: true
# oracle_from: 960000           # the first block to attest; by default, one before the oldest wallet was made

# Where the other members of a channel wallet reach this node (docs/guides/hold-a-channel.md). Nothing listens until the
# node has such a wallet. `bind` is needed only if the local address differs, as behind NAT.
member_listen: tcp://home.example:7715
bind: tcp://0.0.0.0:7715

# New addresses of coordinators that have moved, by roster name. The coordinator's key still authenticates it.
# Clients and approvers can use this section too.
coordinators:
  home-coordinator: tcp://192.168.1.30:7711

# The SOCKS5 proxy for .onion names, and for chain backends outside the local network. By default, .onion names go
# through the local Tor proxy and all other connections are direct.
socks: 127.0.0.1:9050

# The maximum number of open requests per client at this node. The coordinator has its own setting of the same name.
open_requests: 1000

# The state store, which keeps an encrypted copy of the record log (none by default). With the seed phrase it restores
# policies, budgets, freezes and open requests after a disk failure (docs/guides/survive-a-lost-server.md).
state_store:
  kind: vss                     # a VSS server; or `postgres`; or `directory`, the default
  url: https://store.example/vss  # http:// is allowed only for this machine
  # token_file: /etc/assent/store-token   # a private file with a JWT; by default the node signs its login
  # ca_file: /etc/assent/store-ca.pem     # the server's CA certificate, if the system does not trust it
  # store_id: home-2027         # the keyspace; by default derived from the seed, so the seed phrase finds it

  # For PostgreSQL, the url is like "postgresql://home@db.example/assent?passfile=/srv/assent/pgpass".

  # For a directory, set only these two keys and no url:
  # kind: directory
  # path: /mnt/other-disk/assent
