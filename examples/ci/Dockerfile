# The image for job.yaml. Compile the test into a static binary, so that the pods need neither Go nor your source:
#
#	CGO_ENABLED=0 GOOS=linux go tool ringtail sim test ./orders -c -o orders.test
#
# If the test reads files from testdata, copy them into the working directory too.
FROM gcr.io/distroless/static-debian12:nonroot
COPY orders.test /orders.test
ENTRYPOINT ["/orders.test"]
