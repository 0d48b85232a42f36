# A search of seeds as an indexed Job, which needs Kubernetes 1.29. Each pod's index becomes its shard. The pods need
# no capabilities and no network. A search runs one process for each CPU of the limit. Adjust the memory to your test.
#
#	kubectl apply -f job.yaml
#	kubectl logs -l job-name=seeds --prefix --tail=50
#
# The log has the failing seed, which is enough to create the capture and the decision file again. To run the
# Job every night, use its spec as the jobTemplate.spec of a CronJob.
apiVersion: batch/v1
kind: Job
metadata:
  name: seeds
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 8
  backoffLimitPerIndex: 0 # a failure is a result: do not retry it, and let the other pods continue
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: search
          image: registry.example.com/orders-test:latest
          env:
            - name: SHARD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.annotations['batch.kubernetes.io/job-completion-index']
          args:
            - -test.run=^TestOrder$
            - -test.timeout=45m
            - -sim.for=30m
            - -sim.shard=$(SHARD)/8
          resources:
            requests: {cpu: "2", memory: 1Gi}
            limits: {cpu: "2", memory: 1Gi}
