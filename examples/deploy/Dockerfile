# Static binaries need no base image. docs/guides/deploy.md has the commands that build them.
FROM scratch
COPY web-server /web-server
# For docker exec and kubectl exec. This directory is on the default PATH.
COPY ringtail /usr/local/bin/ringtail
# The exec form makes the server process 1, so that it receives SIGTERM.
ENTRYPOINT ["/web-server"]
