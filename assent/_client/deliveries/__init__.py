"""What the wallet service has delivered to each webhook and notification channel, and what is still to come."""

from assent._client.deliveries.store import webhook_backlog

__all__ = ["webhook_backlog"]
