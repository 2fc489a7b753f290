"""Takes and passes on wallet freezes at a node. `cluster.signer.judge.frozen` tracks which wallets are frozen."""
