"""Balance, drafts, payments and invoices, which a phone or the dashboard asks of the wallet service and checks."""
