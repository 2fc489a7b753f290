"""The front end that serves the wallet requests of phones."""
