# A patch that moves the Deployment of kubernetes.yaml to AF_XDP. The service's ports then
# bypass the pod's firewall rules, IPsec and service mesh, so use it only if you rely on none of them.
spec:
  template:
    spec:
      containers:
        - name: web-server
          env:
            # Without force, the driver refuses the interface that has the default route.
            - {name: RINGTAIL_HAL, value: "afxdp:eth0?force&ignore-firewall"}
          # The packet buffers take up to 256 MiB.
          resources:
            requests: {memory: 1280Mi}
            limits: {memory: 1280Mi}
          securityContext:
            capabilities:
              add: [NET_RAW, NET_BIND_SERVICE, NET_ADMIN, BPF, IPC_LOCK]
