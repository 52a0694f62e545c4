#!/bin/sh
# dpkg passes "remove", rpm the number of remaining versions. An upgrade stops nothing.
set -e
[ -d /run/systemd/system ] || exit 0
case "$1" in
remove | 0) systemctl disable --now polylog.service ;;
esac
