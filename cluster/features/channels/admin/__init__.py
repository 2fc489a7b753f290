"""What the control socket reports about channels, and the owner's commands for them.

Start with `facts` for a member and `hosted` for a coordinator. Clients use `figures` and `findings` too. The
structs of the requests and replies are in `cluster.admin.control`.
"""
