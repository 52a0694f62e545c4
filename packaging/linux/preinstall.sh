#!/bin/sh
# The user that runs the service and owns its data.
set -e
getent group polylog >/dev/null || groupadd --system polylog
getent passwd polylog >/dev/null ||
	useradd --system --gid polylog --home-dir /var/lib/polylog --no-create-home --shell /usr/sbin/nologin polylog
