"""Runs kube-apiserver on a cluster, and creates objects with it."""

import contextlib
import json
import ssl
import subprocess
import urllib.request

from runner.clients import TREE
from runner.cluster import CERTS, free_ports
from support import eventually, process

PACKAGE = "kubernetes-server=1.34.3"
LABELS = {"app": "shop", "tier": "web"}
CONTAINER = {
    "name": "web",
    "image": "registry.example/shop/web:2.4.1",
    "command": ["/bin/web"],
    "args": ["--port", "8080"],
    "ports": [{"name": "http", "containerPort": 8080}],
    "env": [{"name": "MODE", "value": "production"}],
    "resources": {"limits": {"memory": "256Mi"}, "requests": {"cpu": "100m"}},
    "volumeMounts": [{"name": "config", "mountPath": "/etc/web", "readOnly": True}],
    "readinessProbe": {"httpGet": {"path": "/ready", "port": "http"}},
    "livenessProbe": {"tcpSocket": {"port": 8080}},
    "startupProbe": {"exec": {"command": ["true"]}},
}
POD = {
    "containers": [CONTAINER],
    "volumes": [
        {"name": "config", "configMap": {"name": "web"}},
        {"name": "scratch", "emptyDir": {}},
        {"name": "keys", "secret": {"secretName": "web"}},
        {"name": "logs", "hostPath": {"path": "/var/log"}},
        {"name": "data", "persistentVolumeClaim": {"claimName": "web"}},
    ],
    "nodeSelector": {"disk": "ssd"},
    "tolerations": [{"key": "spot", "operator": "Exists"}],
}
WORKLOAD = {"selector": {"matchLabels": LABELS}, "template": {"metadata": {"labels": LABELS}, "spec": POD}}
TIME = "2026-01-02T03:04:05Z"
CORE, APPS = "api/v1/namespaces/default", "apis/apps/v1/namespaces/default"
RBAC = "apis/rbac.authorization.k8s.io/v1/namespaces/default"
POD_STATUS = {
    "phase": "Running",
    "podIP": "10.1.0.7",
    "startTime": TIME,
    "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": TIME}],
    "containerStatuses": [{"name": "web", "ready": True, "restartCount": 2, "image": "a", "imageID": "b"}],
}

# The path in the API, the folder in the store, and the fields.
OBJECTS = [
    (f"{CORE}/pods", "pods/default", {"spec": POD, "status": POD_STATUS}),
    (f"{CORE}/configmaps", "configmaps/default", {"data": {"web.conf": "a = 1\nb = 2\n"}, "binaryData": {"b": "AP8="}}),
    (f"{CORE}/secrets", "secrets/default", {"data": {"password": "c2VjcmV0"}}),
    (f"{CORE}/services", "services/specs/default", {"spec": {"selector": LABELS, "ports": [{"port": 80}]}}),
    (f"{CORE}/serviceaccounts", "serviceaccounts/default", {"imagePullSecrets": [{"name": "pull"}]}),
    (
        f"{CORE}/endpoints",
        "services/endpoints/default",
        {"subsets": [{"addresses": [{"ip": "10.1.0.7"}], "ports": [{"port": 80}]}]},
    ),
    (
        f"{CORE}/events",
        "events/default",
        {
            "involvedObject": {"kind": "Pod", "namespace": "default", "name": "web"},
            "reason": "Pulled",
            "count": 2,
            "lastTimestamp": TIME,
        },
    ),
    ("api/v1/namespaces", "namespaces", {}),
    (
        "api/v1/nodes",
        "minions",
        {
            "spec": {"podCIDR": "10.1.0.0/24"},
            "status": {"capacity": {"cpu": "4"}, "addresses": [{"type": "Hostname", "address": "a"}]},
        },
    ),
    (
        f"{APPS}/deployments",
        "deployments/default",
        {"spec": {"replicas": 3, **WORKLOAD}, "status": {"replicas": 3, "readyReplicas": 2, "updatedReplicas": 1}},
    ),
    (f"{APPS}/replicasets", "replicasets/default", {"spec": WORKLOAD}),
    (f"{APPS}/statefulsets", "statefulsets/default", {"spec": {"serviceName": "web", **WORKLOAD}}),
    (f"{APPS}/daemonsets", "daemonsets/default", {"spec": WORKLOAD}),
    (
        "apis/batch/v1/namespaces/default/jobs",
        "jobs/default",
        {"spec": {"template": {"spec": {**POD, "restartPolicy": "Never"}}}},
    ),
    (
        "apis/coordination.k8s.io/v1/namespaces/default/leases",
        "leases/default",
        {"spec": {"holderIdentity": "a", "leaseDurationSeconds": 40, "renewTime": "2026-01-02T03:04:05.123456Z"}},
    ),
    ("apis/scheduling.k8s.io/v1/priorityclasses", "priorityclasses", {"value": -5}),
    (f"{RBAC}/roles", "roles/default", {"rules": [{"verbs": ["get"], "apiGroups": [""], "resources": ["pods"]}]}),
    (
        f"{RBAC}/rolebindings",
        "rolebindings/default",
        {"subjects": [{"kind": "User", "name": "a"}], "roleRef": {"kind": "Role", "name": "web"}},
    ),
]


def program():
    """Returns the path of kube-apiserver, or says why there is none."""
    found = subprocess.run(
        [TREE / "ci/lib/conda-program", "kube-apiserver", PACKAGE], stdout=subprocess.PIPE, text=True, check=False
    )
    if found.returncode != 0:
        print(f"skipped: objects of Kubernetes in the console: {found.stdout.strip()}")
    return found.stdout.strip() if found.returncode == 0 else None


@contextlib.contextmanager
def api_server(path, cluster):
    """Yields a function that sends a request to the API."""
    [port] = free_ports(1)
    tokens = cluster.directory / "tokens.csv"
    tokens.write_text("secret,admin,1,system:masters\n")
    key = cluster.directory / "accounts.key"
    subprocess.run(["openssl", "ecparam", "-genkey", "-noout", "-name", "prime256v1", "-out", key], check=True)
    flags = {
        "etcd-servers": cluster.client_urls[0],
        "bind-address": "127.0.0.1",
        "advertise-address": "127.0.0.1",
        "secure-port": port,
        "endpoint-reconciler-type": "none",
        "tls-cert-file": CERTS / "server.crt",
        "tls-private-key-file": CERTS / "server.key",
        "token-auth-file": tokens,
        "authorization-mode": "RBAC",
        "disable-admission-plugins": "ServiceAccount",
        "service-account-issuer": "https://kubernetes.example",
        "service-account-key-file": key,
        "service-account-signing-key-file": key,
        "service-cluster-ip-range": "10.96.0.0/16",
    }
    trust = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=CERTS / "ca.crt"))
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), trust)

    def send(method, path, body=None):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": "Bearer secret", "Content-Type": kind}
        data = body and json.dumps(body).encode()
        with opener.open(
            urllib.request.Request(f"https://127.0.0.1:{port}/{path}", data, headers, method=method), timeout=30
        ) as answer:
            return json.load(answer)

    def is_ready():
        with contextlib.suppress(OSError):
            return send("GET", f"{CORE}/services/kubernetes")

    arguments = [f"--{name}={value}" for name, value in flags.items()]
    with (cluster.directory / "kube-apiserver.log").open("w") as log, process(path, *arguments, stderr=log):
        eventually("kube-apiserver serves", is_ready, 120)
        yield send


def create(send, path, fields, name="web"):
    """Returns the object as the API shows it."""
    created = send("POST", path, {"metadata": {"name": name, "labels": LABELS}, **fields})
    return send("PATCH", f"{path}/{name}/status", {"status": fields["status"]}) if "status" in fields else created
