"""The rules for channels, and for payments, forwards and loop outs through them."""
