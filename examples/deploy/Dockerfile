# The static binary needs no base image.
FROM scratch
COPY web-server /web-server
# The exec form makes the server process 1, so that it receives SIGTERM.
ENTRYPOINT ["/web-server"]
