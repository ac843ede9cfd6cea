"""What the chart makes of its values. Needs no cluster."""

import json
from collections.abc import Callable
from functools import partial

from .cluster import Kubernetes
from .rendering import render
from .tools import expect, refused, run

REFUSED = [
    ({"auth": {}}, "every pod of the cluster could read"),
    ({"auth": {}, "bitnami": True, "tls": {"enabled": True}}, "auth.allowOpen=true"),
    ({"replicaCount": 5}, "set bitnami=true"),
    ({"tls": {"clientCertAuth": True}}, "needs tls.enabled"),
    ({"tls": {"issuer": {"name": "ca"}}}, "set tls.enabled=true"),
    ({"backup": {"to": "/var/backups"}}, "no location of backups"),
    ({"replicas": 5, "shrinkTo": 3}, "set shrinkTo=0"),
    ({"dns": {"enabled": True}, "auth": {"secret": "s"}}, "set dns.user"),
    ({"generation": "1 backup"}, "is no generation"),
    ({"generation": "2 backup accept-loss"}, "is no generation"),
    ({"extraArgs": ["--force-new-cluster"]}, 'generation="2 survivor=POD"'),
    ({"extraArgs": ["-force-new-cluster=1"], "generation": "4 empty"}, 'generation="5 survivor=POD"'),
    ({"extraEnv": [{"name": "ETCD_FORCE_NEW_CLUSTER", "value": "True"}]}, "a cluster of its own"),
    ({"extraEnvVars": [{"name": "ETCD_FORCE_NEW_CLUSTER", "valueFrom": {"secretKeyRef": {"name": "a", "key": "b"}}}]}, "of its own"),
    ({"recovery": {"member": 0}}, "generation has replaced"),
    ({"recovery": {"member": 1}, "generation": 2}, "generation has replaced"),
    ({"recovery": {"restoreFrom": "s3://a/b"}, "backup": {"secret": "s3"}}, "generation has replaced"),
    ({"image": {"repository": "bitnamilegacy/etcd"}}, "that of etcd"),
    ({"bitnami": True, "persistence": {"enabled": False}}, "members need volumes"),
    ({"auth": {"rbac": {"create": True}}}, "generates no password"),
    ({"auth": {"client": {"secureTransport": True}}}, "tls.enabled"),
    ({"auth": {"peer": {"secureTransport": True}}}, "peerTls.enabled"),
    ({"networkPolicy": {"allowExternal": False}}, "clientsFrom"),
    ({"disasterRecovery": {"enabled": True}}, "backup.to"),
    ({"persistentVolumeClaimRetentionPolicy": {}}, "persistentVolumeClaimRetentionPolicy"),
]

# Values, a kind of object, and what its JSON must contain.
HONOURED = [
    ({"auth": {"secret": "root"}}, "StatefulSet", "--root-password-file"),
    ({"auth": {}, "tls": {"enabled": True, "secret": "own", "clientCertAuth": True}}, "StatefulSet", "--client-cert-auth"),
    ({"auth": {}, "clientsFrom": [{"podSelector": {}}]}, "NetworkPolicy", '"from": [{"podSelector": {}}]'),
    ({"auth": {"rbac": {"create": False}}, "bitnami": True}, "StatefulSet", "--auto-join"),
    ({"auth": {"rbac": {"enabled": False}}, "bitnami": 8}, "StatefulSet", "--auto-join"),
    ({"global": {"imageRegistry": "mirror.test"}, "image": {"repository": "origin.test/a/q"}}, "StatefulSet", '"mirror.test/a/q:'),
    ({"global": {"storageClass": "fast"}}, "StatefulSet", '"storageClassName": "fast"'),
    ({"global": {"imagePullSecrets": ["a"]}}, "StatefulSet", '"imagePullSecrets": [{"name": "a"}]'),
    ({"extraArgs": ["--force-new-cluster=false"]}, "StatefulSet", "--force-new-cluster=false"),
    ({"extraEnv": [{"name": "ETCD_FORCE_NEW_CLUSTER", "value": "false"}]}, "StatefulSet", "ETCD_FORCE_NEW_CLUSTER"),
    ({"extraArgs": ["--force-new-cluster"], "replicas": 1}, "StatefulSet", "--force-new-cluster"),
    ({}, "StatefulSet", '"--generation=1"'),
    ({"extraEnv": [{"name": "POD_NAMESPACE", "value": "other"}]}, "StatefulSet", "$(OWN_POD_NAMESPACE).svc"),
    ({"generation": "2 survivor=a of=1 accept-loss"}, "StatefulSet", "of=1 accept-loss"),
    ({"bitnami": 8, "replicaCount": 0}, "StatefulSet", '"replicas": 0'),
    ({"bitnami": 8, "persistence": {"size": "10Gi"}}, "StatefulSet", '"storage": "10Gi"'),
    ({"autoCompactionRetention": 1000000}, "StatefulSet", "--auto-compaction-retention=1000000"),
    ({"extraVolumes": [{"name": "more", "emptyDir": {}}]}, "StatefulSet", '"name": "more"'),
    ({"auth": {"rbac": {"existingSecret": "root"}}}, "StatefulSet", '"secretName": "root"'),
    ({"auth": {"rbac": {"rootPassword": "abc"}}, "peerTls": {"enabled": False}}, "Secret", '"etcd-root-password": "YWJj"'),
    ({"service": {"type": "NodePort"}}, "Service", '"type": "NodePort"'),
    ({"service": {"annotations": {"a": "1"}}, "commonAnnotations": {"b": "2"}}, "Service", '{"a": "1", "b": "2"}'),
    ({"bitnami": True}, "NetworkPolicy", '"egress": [{}]'),
    ({"networkPolicy": {"allowExternalEgress": False}}, "NetworkPolicy", '"egress": [{"ports": [{"port": 53}'),
    ({"peerTls": {"issuer": {"name": "ca"}}}, "Certificate", '"secretName": "store-quorate-peer-tls"'),
    ({"serviceMonitor": {"enabled": True}}, "ServiceMonitor", '"port": "metrics"'),
]

# With --reuse-values, a release keeps the defaults of its first chart through all upgrades, and never gets newer ones.
# These values must change nothing. `None` removes a default.
REUSED = [
    {"recovery": {"member": None, "restoreFrom": ""}},
    {"recovery": None},
    dict.fromkeys(["generation", "manualRestarts", "service", "networkPolicy", "extraVolumes", "extraVolumeMounts", "podSecurityContext", "commonAnnotations"]),
    {"image": {"registry": None}, "tls": {"issuer": None}},
]

# Values, a version of Kubernetes, and the strategy of updates.
STRATEGIES = [
    ({"generation": "2 backup"}, "1.36.8", "RollingUpdate"),
    ({"generation": "2 backup"}, "v1.37.0-vendor.1", "OnDelete"),
    ({"generation": "2 backup", "replicas": 1}, "1.37.0", "RollingUpdate"),
    ({"generation": 2}, "1.37.0", "RollingUpdate"),
    ({"bitnami": True}, "1.37.0", "RollingUpdate"),
    ({"manualRestarts": True}, "1.36.8", "OnDelete"),
]


def check(kubernetes: Kubernetes) -> None:
    run(kubernetes.helm, "lint", "--strict", "--set=auth.allowOpen=true", kubernetes.chart)
    objects: Callable[..., dict] = partial(render, kubernetes.helm, kubernetes.chart)
    usual = {"ConfigMap", "PodDisruptionBudget", "Service", "StatefulSet"}
    expect(objects({}).keys() == usual | {"Secret"}, "the peers have no certificates")
    expect(objects({"peerTls": {"enabled": False}}).keys() == usual | {"NetworkPolicy"}, "nothing protects the peer port")
    for values, advice in REFUSED:
        refused(partial(objects, values), advice)
    for values, kind, part in HONOURED:
        expect(part in json.dumps(objects(values).get(kind)), f"with {values}, the {kind} lacks {part}")
    for values, version, wanted in STRATEGIES:
        strategy = objects(values, version=version)["StatefulSet"]["spec"]["updateStrategy"]["type"]
        expect(strategy == wanted, f"with {values}, Kubernetes {version} gets {strategy}")
    plain = objects({"peerTls": {"enabled": False}})
    for values in REUSED:
        expect(objects({"peerTls": {"enabled": False}} | values) == plain, f"{values} changes the objects")
    for source in [{"issuer": {"name": "ca"}}, {"secret": "own"}]:
        values = {"peerTls": source, "tls": {"enabled": True, **source}}
        expect(objects(values) == objects(values), f"two renders with {source} differ")
    context = objects({"podSecurityContext": {"enabled": False}})["StatefulSet"]["spec"]["template"]["spec"]["securityContext"]
    expect(not context.keys() & {"runAsUser", "runAsGroup", "fsGroup"}, f"OpenShift would refuse {context}")
