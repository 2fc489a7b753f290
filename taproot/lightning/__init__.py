"""Lightning's invoices and offers, and the swap outputs that pay them.

They are here and not in `lightning` because every node reads the invoice behind a swap output while it parses a
PSBT, and a node without channels loads nothing of `lightning`.
"""
