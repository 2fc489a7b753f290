"""What the wallet service has delivered to each webhook and notification channel, and what is still to come.

Start with `store`. `posting` and `channels` send one message, and the threads that decide what to send are in
`assent.service.delivery`.
"""

from assent._client.deliveries.store import webhook_backlog

__all__ = ["webhook_backlog"]
