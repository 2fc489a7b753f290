"""The commands about policies: in force, proposed, explained, compared, tried."""
