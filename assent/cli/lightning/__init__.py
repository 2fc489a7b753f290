"""Commands for Lightning invoices and the submarine swaps that pay them."""
