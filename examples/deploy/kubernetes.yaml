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
    spec:
      # This must exceed the preStop sleep, plus the program's timeouts for its stop, plus 5 s.
      terminationGracePeriodSeconds: 30
      containers:
        - name: web-server
          image: registry.example/web-server:1
          ports:
            - {name: http, containerPort: 80}
          env:
            - {name: RINGTAIL_HAL, value: "packet:eth0"}
            - {name: RINGTAIL_ADDR, value: "kernel"}
            - {name: RINGTAIL_MAX_MEMORY, value: "256M"}
            - {name: RINGTAIL_MAX_MEMORY_PER_PEER, value: "64M"}
            - {name: RINGTAIL_MAX_CONNS, value: "10000"}
            - {name: GOMEMLIMIT, value: "900MiB"}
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
          # There is no CPU limit, because a throttled process also stops acknowledging packets.
          resources:
            requests: {cpu: "2", memory: 1Gi}
            limits: {memory: 1Gi}
          # The process runs as root, because Kubernetes does not pass added capabilities to other users.
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_RAW, NET_BIND_SERVICE]
---
apiVersion: v1
kind: Service
metadata:
  name: web-server
spec:
  selector: {app: web-server}
  ports:
    - {port: 80, targetPort: http}
