"""The door for phones: letters and the joining table over WebSocket, and who tells their owners that they wait."""
