# The config.yaml of a coordinator's data directory. `assent init` or `assent start` writes the first lines; a section is
# added by hand, and read when the coordinator starts.

version: 1
role: coordinator               # what this data directory is, with name and network: never to be changed here
name: home-coordinator
network: signet

# Where to listen, if others reach this machine under another address than the roster's.
bind: tcp://0.0.0.0:7711

# How many requests of one client may be open here.
open_requests: 1000

# Where phones reach this coordinator (docs/howto/on-a-phone.md). Without this section they do not.
door:
  listen: 127.0.0.1:7712        # another address than loopback needs `certificate` and `key`
  address: home.example:443     # how phones reach it, if not there
  page: https://wallet.example/ # where their page is; `true`: the door serves it, on regtest and signet
  origins: ["https://other.example"]        # further pages that may dial
  push_services: ["https://push.example"]   # beside those of Chrome, Edge, Firefox and Safari
  # certificate: /etc/assent/home.pem     # read again when it is renewed
  # key: /etc/assent/home.key

# What is started, by no shell, when somebody's word is missing; ASSENT_AWAITED has the names of the awaited.
tell: [/usr/bin/curl, -s, -d, something waits, https://ntfy.example/our-wallet]
