"""Client programs that keep running while something happens to the cluster."""
