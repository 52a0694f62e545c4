#!/bin/sh
# The first installation does not start the service. An upgrade restarts a running
# service with the new version.
set -e
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
systemctl try-restart polylog.service
