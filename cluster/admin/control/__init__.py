"""The requests and replies of a control socket, and the proof that each verb needs. Start with `requests`."""
