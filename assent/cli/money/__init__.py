"""What people do with money: see it, receive it, pay it."""
