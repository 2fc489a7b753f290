"""Creates and finds a party's data directory, roster and anchor file. Start with `datadir` or `locating`."""
