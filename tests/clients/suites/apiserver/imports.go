// Package apiserver names what Kubernetes' tests need, so that `go mod tidy` keeps it.
package apiserver

import (
	_ "k8s.io/apiserver/pkg/storage/etcd3"
	_ "k8s.io/apiserver/pkg/storage/etcd3/testserver"
)
