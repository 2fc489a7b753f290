"""The bodies of the records that a client stores: payments, labels, tokens and its writer."""
