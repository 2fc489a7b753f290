"""The host: the Lightning peer inside a coordinator. It proposes changes of state and is not trusted."""
