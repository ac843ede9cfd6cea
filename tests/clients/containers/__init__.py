"""Tests of the packages in containers, and of the Helm chart on Kubernetes."""
