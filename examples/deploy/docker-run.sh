#!/bin/sh
# Builds and starts the container. Run it in a directory that has the Dockerfile and both binaries.
# Any arguments go to docker run, after the options below.
#
# The process runs as root with two capabilities, because Docker does not pass added capabilities to other users.
set -e
docker build -t web-server .
docker run -d --name web-server --publish 8080:80 --read-only --memory 1g --stop-timeout 25 \
  --cap-drop ALL --cap-add NET_RAW --cap-add NET_BIND_SERVICE \
  -e RINGTAIL_HAL=packet:eth0 -e RINGTAIL_ADDR=kernel \
  -e RINGTAIL_MAX_MEMORY=256M -e RINGTAIL_MAX_MEMORY_PER_PEER=64M -e RINGTAIL_MAX_CONNS=10000 \
  -e GOMEMLIMIT=900MiB \
  -e RINGTAIL_DEBUG=/run/web-server/debug.sock --tmpfs /run/web-server \
  "$@" web-server
