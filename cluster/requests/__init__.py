"""What can be asked (a spend, a drill, a change of policy), and whose word about it is genuine."""
