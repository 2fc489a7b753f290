"""The bodies of the records that a client stores: payments, labels, tokens and its writer.

Start with `payments`. Every kind also needs a row in `cluster.protocol.records.table`.
"""
