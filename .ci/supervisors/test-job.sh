# Tests the Dockerfile and the Job of examples/ci, with a test that has failing seeds.

test_job() {
	local base image log
	base=$(awk '/^FROM / { print $2 }' examples/ci/Dockerfile)
	image=$(awk '/ image: / { print $2 }' examples/ci/job.yaml)
	start_cluster
	# In place of the base image, we make one with all that the test needs of it: /tmp and a user.
	on_node "tar -c -C / --no-recursion tmp | docker import -c 'USER 65532' - $base >/dev/null
		DOCKER_BUILDKIT=0 docker build -q --pull=false -t $image ../ci >/dev/null"
	load_image "$image"
	# By default, the tag "latest" is always pulled.
	sed 's/^\( *\)image: .*/&\n\1imagePullPolicy: Never/' examples/ci/job.yaml | kubectl apply -f - >/dev/null
	kubectl wait --for condition=Failed job/seeds --timeout "${PATIENCE}s" >/dev/null
	check 'every shard of the Job has failed' 0-7 "$(kubectl get job seeds -o 'jsonpath={.status.failedIndexes}')"
	log=$(kubectl logs -l job-name=seeds --prefix --tail=50)
	check 'their logs name eight different seeds' 8 "$(grep -o 'sim: seed [0-9]* fails' <<<"$log" | sort -u | wc -l)"
}
