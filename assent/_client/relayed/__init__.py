"""The commands of a computer that has only a node, and uses the wallet service on the first device."""
