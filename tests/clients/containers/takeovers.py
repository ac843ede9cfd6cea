"""The procedures of docs/move/kubernetes.md, which replace etcd."""

import json
import re
from pathlib import Path

from kubeadm import nodes

from .cluster import Kubernetes, Members, Namespace, namespace
from .tools import expect, refused, run, until

ETCD_CHART = Path(__file__).parent / "etcd-chart"


def install_etcd(space: Namespace, *values: str) -> Members:
    sets = (f"--set={value}" for value in (f"image={space.kubernetes.etcd}", *values))
    space.helm("upgrade", "--install", "store", ETCD_CHART, *sets)
    members = Members(space, "store-etcd")
    members.wait(3)
    return members


def runs_quorate(members: Members) -> None:
    for number in range(3):
        members.space.kubectl("exec", members.pod(number), "--", "quorate", "--version")


def stateful_set(kubernetes: Kubernetes) -> None:
    with namespace(kubernetes, "set") as space:
        members = install_etcd(space)
        name = f"statefulset/{members.name}"
        with members.writing("rolling restart of etcd"):
            members.restart()
        with members.writing("a first pod, and back"):
            space.kubectl("set", "image", name, f"etcd={kubernetes.quorate}")
            members.waits_for(2, "still missing")
            space.kubectl("rollout", "undo", name)
            members.delete_pods(2)
            members.wait(3)
        with members.writing("takeover"):
            space.kubectl("set", "image", name, f"etcd={kubernetes.quorate}")
            members.waits_for(2, "still missing")
            strategy = {"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": None}}}
            space.kubectl("patch", name, "--patch", json.dumps(strategy))
            members.delete_pods(1, 0)
            members.wait(3)
        runs_quorate(members)


def bitnami(kubernetes: Kubernetes, version: int) -> None:
    with namespace(kubernetes, f"bitnami-{version}") as space:
        right, wrong = ("bitnami=8", "bitnami=true") if version == 8 else ("bitnami=true", "bitnami=8")
        members = install_etcd(space, f"version={version}", "removeMemberOnContainerTermination=true")
        values = [right, "peerTls.enabled=false"]
        refused(lambda: members.upgrade(), "keep bitnami=true")
        refused(lambda: members.upgrade(wrong), f"set {right}")
        refused(lambda: members.upgrade(right), "set peerTls.enabled=false")
        refused(lambda: members.upgrade(*values), "removeMemberOnContainerTermination=false")
        install_etcd(space, f"version={version}", "removeMemberOnContainerTermination=false")
        refused(lambda: members.upgrade(*values), "kubectl annotate secret store-etcd")
        space.kubectl("annotate", "secret", "store-etcd", "helm.sh/resource-policy=keep")

        members.inside(0, "user", "add", "root:secret")
        members.inside(0, "user", "grant-role", "root", "root")
        members.inside(0, "auth", "enable")
        members.flags = ("--user=root:secret",)
        before = members.ids()
        password = ["auth.secret=store-etcd", "auth.key=etcd-root-password"]
        # The switch also works without the Secret, and leaves authentication on.
        values += ["auth.allowOpen=false", *password] if version > 8 else []
        with members.writing("a first pod, and back"):
            members.upgrade(*values)
            members.waits_for(2, "still missing")
            members.roll_back()
            members.delete_pods(2)
            members.wait(3)
        with members.writing("takeover"):
            if version == 8:
                members.upgrade(*values)
            else:
                members.upgrade(*values, chart=kubernetes.chart_on_1_37)
                expect(members.strategy() == "OnDelete", "Kubernetes 1.37 could complete the switch by itself")
                members.delete_pods(2)
            members.waits_for(2, "still missing")
            members.delete_pods(1, 0)
            members.wait(3)
        runs_quorate(members)
        expect(members.ids() == before, "the takeover has changed the members")
        refused(lambda: Members(space, members.name).inside(0, "put", "a", "1"), "user name is empty")
        with members.writing("lost volume"):
            members.delete_claims(2)
            members.delete_pods(2)
            if version == 8:
                members.waits_for(2, "set auth.secret")
                members.upgrade(*password)
            members.wait(3)

        # The peers have no certificates, so the other pods need root's password to join the restored one.
        members.upgrade(f"generation=2 survivor={members.pod(0)} accept-loss")
        members.waits_for(2, "generation 2")
        members.delete_pods(0, 1)
        members.wait(3)
        members.has_all_writes(0, 1, 2)


def kubeadm(kubernetes: Kubernetes, programs: nodes.Programs) -> None:
    """Edits the static pod of a control plane with one node. Needs the private node."""
    assert kubernetes.node
    node = nodes.Node(1, programs, kubernetes.node)
    generated = (node.directory / "manifests/etcd.yaml").read_text()
    manifest = kubernetes.node / "manifests/etcd.yaml"
    certificates = node.pki / "etcd"
    flags = [f"--cacert={certificates}/ca.crt", f"--cert={certificates}/healthcheck-client.crt", f"--key={certificates}/healthcheck-client.key"]

    def in_pod(*command: object) -> str:
        return run(kubernetes.kubectl, "exec", "--namespace=kube-system", "etcd-node", "--", *command)

    def install(image: str) -> None:
        manifest.write_text(re.sub(r"^    image: .*$", f"    image: {image}", generated, flags=re.MULTILINE))

    try:
        install(kubernetes.etcd)
        until(lambda: in_pod("etcdctl", *flags, "put", "greeting", "hello"), "etcd accepts no put")
        install(f"{kubernetes.quorate}\n    securityContext:\n      runAsUser: 0")
        until(lambda: in_pod("quorate", "--version"), "the pod does not get the new image")
        node.wait_until_ready()
        expect("hello" in in_pod("etcdctl", *flags, "get", "greeting"), "the key is missing")
        in_pod("etcdctl", *flags, "snapshot", "save", node.data_dir / "snapshot.db")
        in_pod("etcdutl", "snapshot", "status", node.data_dir / "snapshot.db")
    finally:
        manifest.unlink()
