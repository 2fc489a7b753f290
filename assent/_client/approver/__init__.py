"""The workflows of an approver, who approves payments and policy changes but holds no share."""
