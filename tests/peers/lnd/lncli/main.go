// lnd's command line, with which the tests run what Assent prints for a peer.
package main

import "github.com/lightningnetwork/lnd/cmd/commands"

func main() { commands.Main() }
