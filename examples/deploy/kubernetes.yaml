apiVersion: apps/v1
kind: Deployment
metadata:
  name: web-server
spec:
  replicas: 2
  selector:
    matchLabels: {app: web-server}
  template:
    metadata:
      labels: {app: web-server}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9090"
    spec:
      # This must exceed the preStop sleep, plus the program's own wait for requests, plus 15 s for host.Close.
      terminationGracePeriodSeconds: 35
      containers:
        - name: web-server
          image: registry.example/web-server:1
          args: ["--metrics=:9090"]
          ports:
            - {name: http, containerPort: 80}
            # This port has no authentication, so keep it out of the Service.
            - {name: metrics, containerPort: 9090}
          env:
            - {name: RINGTAIL_HAL, value: "packet:eth0"}
            - {name: RINGTAIL_ADDR, value: "kernel"}
            - {name: RINGTAIL_MAX_MEMORY, value: "256M"}
            - {name: RINGTAIL_MAX_MEMORY_PER_PEER, value: "64M"}
            - {name: RINGTAIL_MAX_CONNS, value: "10000"}
            - {name: GOMEMLIMIT, value: "900MiB"}
            - {name: RINGTAIL_DEBUG, value: "/run/web-server/debug.sock"}
          # The debug socket gives access to every packet. Don't mount this volume in other containers.
          volumeMounts:
            - {name: debug, mountPath: /run/web-server}
          readinessProbe:
            httpGet: {path: /, port: http}
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /, port: http}
            timeoutSeconds: 5
          # Clients still arrive until the Service has removed the pod. This needs Kubernetes 1.30.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          # Raise the CPU request to what your service uses, but leave room for the extra pod of a rolling update.
          # Don't set a CPU limit, because a throttled process also stops acknowledging packets.
          resources:
            requests: {cpu: 250m, memory: 1Gi}
            limits: {memory: 1Gi}
          # The process runs as root, because Kubernetes does not pass added capabilities to other users.
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_RAW, NET_BIND_SERVICE]
      volumes:
        - {name: debug, emptyDir: {}}
---
apiVersion: v1
kind: Service
metadata:
  name: web-server
spec:
  selector: {app: web-server}
  ports:
    - {port: 80, targetPort: http}
