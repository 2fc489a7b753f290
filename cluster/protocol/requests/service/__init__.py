"""What other devices ask of the wallet service, its typed answers, and the checks that a device makes on them."""
