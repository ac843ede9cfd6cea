"""Kubernetes on the members that kubeadm sets up; ci/kubernetes runs it."""
