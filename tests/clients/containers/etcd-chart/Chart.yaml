apiVersion: v2
name: etcd
description: Plain etcd with the names, the data directory and the user of Bitnami's chart, for tests
version: 1.0.0
