"""What commands share about phones: the door's options, the page's files, the link."""
