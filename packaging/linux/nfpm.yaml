# The deb and the rpm; release fills in the variables. The data in /var/lib/polylog
# is kept when the package is removed.
name: polylog
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: net
priority: optional
maintainer: The Polylog authors <polylog@users.noreply.github.com>
description: |
  One durable log that speaks every messaging protocol.
  Serves the clients of Kafka, RabbitMQ, Amazon SQS, Kinesis and Redis Streams from one log,
  and syncs before it acknowledges.
homepage: https://github.com/polylog-mq/polylog
license: Apache-2.0
contents:
  - src: ${BINARY}
    dst: /usr/bin/polylog
    expand: true
    file_info: { mode: 0755 }
  - src: packaging/linux/polylog.service
    dst: /usr/lib/systemd/system/polylog.service
  - src: packaging/linux/polylog.yaml
    dst: /etc/polylog/polylog.yaml
    type: config|noreplace
  - src: ${MANUAL}
    dst: /usr/share/doc/polylog
    type: tree
    expand: true
  - src: LICENSE
    dst: /usr/share/doc/polylog/copyright
scripts:
  preinstall: packaging/linux/preinstall.sh
  postinstall: packaging/linux/postinstall.sh
  preremove: packaging/linux/preremove.sh
deb:
  compression: zstd
