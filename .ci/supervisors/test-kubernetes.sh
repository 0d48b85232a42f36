# Tests kubernetes.yaml and its patch for AF_XDP.

pods() { kubectl get pods -l app=web-server "$@"; }

# check_rolling_update WHAT URL COMMAND… opens new connections from before the command until the old pods are gone.
check_rolling_update() {
	local old client
	mapfile -t old < <(pods -o name)
	rm -f "$work/updated" "$work/statuses"
	until [[ -e $work/updated ]]; do statuses 50 "$2"; done >"$work/statuses" &
	client=$!
	await test -s "$work/statuses"
	"${@:3}"
	kubectl wait --for delete --timeout "${PATIENCE}s" "${old[@]}" >/dev/null
	touch "$work/updated"
	wait $client
	check "$1 fails none of $(wc -l <"$work/statuses") new connections" '+([0-9]) 200' "$(tally <"$work/statuses")"
}

restart_pods() {
	kubectl rollout restart deployment/web-server >/dev/null
	kubectl rollout status deployment/web-server >/dev/null
}

# check_metrics finds the pods' ports by their annotations, as Prometheus does.
check_metrics() {
	local target path targets
	targets=$(pods -o jsonpath='{range .items[?(@.metadata.annotations.prometheus\.io/scrape=="true")]}{.status.podIP}:{.metadata.annotations.prometheus\.io/port} {end}')
	check 'both pods ask to be scraped' 2 "$(wc -w <<<"$targets")"
	for target in $targets; do
		check "$target has the metrics" $'*\nringtail_tcp_kernel_opens_total 0\n*' "$(get "http://$target/metrics")"
		check "$target has nothing else" '3 404' "$(for path in '' dump faults; do statuses 1 "http://$target/$path"; done | tally)"
	done
	check 'the Service has only the port of the site' http "$(kubectl get service web-server -o 'jsonpath={.spec.ports[*].targetPort}')"
}

# in_pods COMMAND runs a command of the node in the network namespace of each pod.
in_pods() { on_node "for pid in \$(pgrep -x web-server); do nsenter --target \$pid --net $1; done"; }

# check_pod_obeys_rule WHO RULE REASON keeps us out for a while. It avoids the Service, which would give us the address of
# the kubelet's probes.
check_pod_obeys_rule() {
	local url
	url=http://$(pods -o 'jsonpath={.items[0].status.podIP}')/
	check_host_obeys "$1" "$url" in_pods "iptables -A $2 -j DROP"
	check "$1 logs why the kernel serves" "*$3*" "$(kubectl logs -l app=web-server --tail=-1)"
	in_pods "iptables -D $2 -j DROP"
	await get "$url"
}

test_kubernetes() {
	local url
	start_cluster
	follow Kubernetes 1
	load_image registry.example/web-server:1
	follow Kubernetes 2
	url=http://$(kubectl get service web-server -o 'jsonpath={.spec.clusterIP}')/
	check_host_serves 'the Service' "$url"

	follow 'Look inside a pod' 1
	check 'ringtail drivers inspects the pod' '*capabilities +( )all that are needed*conntrack +( )off*' "$output"
	check 'ringtail ss shows its listener' '*LISTEN*' "$output"
	check 'ringtail drivers lists the drivers' '*packet: +( )works*' "$(kubectl exec deployment/web-server -- ringtail drivers)"
	follow 'Scrape the metrics' 1
	check "the guide's scrape shows no client of the kernel" '*ringtail_tcp_kernel_opens_total 0' "$output"
	check_metrics
	kubectl port-forward deployment/web-server 8000:80 &>"$work/port-forward.log" &
	await get http://127.0.0.1:8000/
	check 'kubectl port-forward reaches the listener' 'hello 127.0.0.1:*' "$(get http://127.0.0.1:8000/)"
	kill $!
	check_log 'the Deployment' "$(kubectl logs -l app=web-server --tail=-1)"

	check_rolling_update 'a rolling update' "$url" restart_pods
	check_host_serves 'the updated Service' "$url"
	check_pod_obeys_rule 'a pod' "OUTPUT -d $GATEWAY" 'an output rule'

	check_rolling_update 'the update to AF_XDP' "$url" follow AF_XDP 3
	check_host_serves 'the Service on AF_XDP' "$url"
	check 'both pods have an XDP program' 2 "$(xdp_programs)"
	check_log 'the Deployment on AF_XDP' "$(kubectl logs -l app=web-server --tail=-1)"
	check_rolling_update 'a rolling update on AF_XDP' "$url" restart_pods
	kubectl delete deployment web-server --cascade=foreground --timeout "${PATIENCE}s" >/dev/null
}
