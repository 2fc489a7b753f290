"""The public listener of the wallet service: a paywall (L402) and Lightning addresses."""
