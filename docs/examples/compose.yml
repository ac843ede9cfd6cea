# Three members for development, without TLS or users. Build the image first, as docs/start/install.md describes.
# Clients connect to localhost:2379, localhost:22379 and localhost:32379.
name: quorate

x-member: &member
  image: ${QUORATE_IMAGE:-quorate:3.7.4-quorate.0.4.0}
  restart: on-failure
  healthcheck:
    test: [CMD, etcdctl, endpoint, health]
    interval: 5s
    start_period: 1m

x-settings: &settings
  ETCD_DATA_DIR: /var/lib/etcd/data
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: db1=http://db1:2380,db2=http://db2:2380,db3=http://db3:2380
  ETCD_AUTO_COMPACTION_RETENTION: 1h

services:
  db1:
    <<: *member
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["db1:/var/lib/etcd"]
    environment:
      <<: *settings
      ETCD_NAME: db1
      ETCD_ADVERTISE_CLIENT_URLS: http://db1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://db1:2380
  db2:
    <<: *member
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["db2:/var/lib/etcd"]
    environment:
      <<: *settings
      ETCD_NAME: db2
      ETCD_ADVERTISE_CLIENT_URLS: http://db2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://db2:2380
  db3:
    <<: *member
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["db3:/var/lib/etcd"]
    environment:
      <<: *settings
      ETCD_NAME: db3
      ETCD_ADVERTISE_CLIENT_URLS: http://db3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://db3:2380

volumes:
  db1:
  db2:
  db3:
