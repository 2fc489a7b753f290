"""Makes a channel wallet and opens its channels: the book, the funding and the reserve for forced closes."""
