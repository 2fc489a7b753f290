# The config.yaml of a node's data directory. `assent init` writes the first lines; a section is added by hand, and
# read when the node starts. Nothing here moves money: the policy is a record, and this file is no policy.

version: 1
role: node                      # what this data directory is, with name and network: never to be changed here
name: home
network: regtest

# A file, best on another disk, that says how far the records have come: with it the node knows an older copy of its
# own disk, and starts without its peers (docs/howto/a-restored-disk.md). It is rewritten with each commit. `assent init --anchor`
# makes the file and writes this line; one that is named later is written once enough peers have answered.
anchor: /media/key/assent.anchor

# Who tells this node of the chain: for the rules of its policy that need it, and for `assent balance` here. A Bitcoin
# node that serves block filters, Bitcoin Core or an Electrum server, one or a list that must agree
# (docs/howto/your-own-node.md). Without this line the node knows nothing of the chain.
chain: 192.168.1.5:8333

# Where a coordinator is reached now, by its name in the roster, if it moved since: its key proves who answers. A client's
# and a person's file may say it too.
coordinators:
  home-coordinator: tcp://192.168.1.30:7711

# The SOCKS5 proxy for .onion names, and for chain backends outside the local network. Without this line .onion names
# go to Tor's own proxy on this machine, and everything else is reached directly.
socks: 127.0.0.1:9050

# How many requests of one client may be open here; the same line in the coordinator's config.yaml counts there.
open_requests: 1000

# Where this node's records follow to, sealed, so that its words and this store bring back a dead disk with policies,
# budgets, freezes and open requests (docs/howto/keep-state-elsewhere.md). Without this section they follow nowhere.
state_store:
  kind: vss                     # a server that speaks VSS; or `directory`, which is what is meant without a `kind`
  url: https://store.example/vss  # http:// only on this machine itself
  # token_file: /etc/assent/store-token   # a private file with a token (JWT); without it the node signs its login
  # ca_file: /etc/assent/store-ca.pem     # who vouches for the server, where the system does not know it
  # store_id: home-2027         # the keyspace; without it the seed names one, and the words alone find it again

  # Of a directory only this is said, and no url:
  # kind: directory
  # path: /mnt/other-disk/assent
