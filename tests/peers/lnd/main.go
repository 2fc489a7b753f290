// The Lightning node of the tests: lnd, started through its public package.
//
// `go install` refuses lnd's own command, because its module replaces others.
package main

import (
	"log"

	"github.com/btcsuite/btcwallet/waddrmgr"
	"github.com/lightningnetwork/lnd"
	"github.com/lightningnetwork/lnd/signal"
)

func main() {
	// Stretching the passphrase of its new wallet is most of the work of a start.
	waddrmgr.DefaultScryptOptions = waddrmgr.FastScryptOptions
	signals, err := signal.Intercept()
	stopAt(err)
	config, err := lnd.LoadConfig(signals)
	stopAt(err)
	stopAt(lnd.Main(config, lnd.ListenerCfg{}, config.ImplementationConfig(signals), signals))
}

func stopAt(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
