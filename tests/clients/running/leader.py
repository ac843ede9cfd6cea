"""For each line of its input, prints the database leader that Patroni's client knows. The argument is the first endpoint."""

import sys

from patroni.dcs.etcd3 import Etcd3
from patroni.exceptions import DCSError
from patroni.postgresql.mpp import get_mpp

store = Etcd3({"scope": "db", "name": "standby", "host": sys.argv[1], "ttl": 30, "retry_timeout": 10}, get_mpp({}))
for _ in sys.stdin:
    try:
        leader = store.get_cluster().leader
        print(leader and leader.name, flush=True)
    except DCSError as error:
        print(repr(error), flush=True)
