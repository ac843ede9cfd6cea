# Image of Quorate, built by ci/package. Like the official image of etcd, it has a command instead of an entry point,
# so that `docker run IMAGE etcd --name a` works. It sets no ETCD_* variables, because flags may not contradict them.
FROM scratch
ADD rootfs.tar /
ENV PATH=/usr/local/bin
USER 65532:65532
WORKDIR /var/lib/etcd
VOLUME /var/lib/etcd
EXPOSE 2379 2380
CMD ["quorate"]
