# A Kubernetes cluster of one node. Its control plane runs beside the node, and can be reached from nowhere else.

kubectl() { "$packages/conda/bin/kubectl" --kubeconfig "$root/etc/kubernetes/kubeconfig" "$@"; }

start_control_plane() {
	local bin=$packages/conda/bin
	local common=(--kubeconfig "$root/etc/kubernetes/kubeconfig" --leader-elect=false --secure-port=0)
	openssl genrsa -out "$work/key" 2048 2>/dev/null
	echo test,test,test,system:masters >"$work/tokens"
	"$bin/etcd" --data-dir "$work/etcd" --unsafe-no-fsync --listen-peer-urls http://127.0.0.1:2380 \
		--{listen,advertise}-client-urls=http://127.0.0.1:2379 &>"$work/etcd.log" &
	"$bin/kube-apiserver" --etcd-servers http://127.0.0.1:2379 --cert-dir "$work/certs" --token-auth-file "$work/tokens" \
		--{bind,advertise}-address="$GATEWAY" --service-cluster-ip-range 10.96.0.0/16 \
		--service-account-issuer test --service-account-{,signing-}key-file="$work/key" \
		--kubelet-preferred-address-types InternalIP &>"$work/kube-apiserver.log" &
	await kubectl get --raw /readyz
	"$bin/kube-controller-manager" "${common[@]}" --service-account-private-key-file "$work/key" \
		--root-ca-file "$work/certs/apiserver.crt" --flex-volume-plugin-dir "$work/flex" \
		--node-monitor-grace-period 10m &>"$work/kube-controller-manager.log" &
	"$bin/kube-scheduler" "${common[@]}" &>"$work/kube-scheduler.log" &
}

# load_image NAME copies an image from Docker to Kubernetes. It stands in for a registry.
load_image() { on_node "docker save $1 | ctr -n k8s.io images import - >/dev/null"; }

start_cluster() {
	[[ ! -e $work/key ]] || return 0
	start_docker
	start_control_plane
	ip route add 10.96.0.0/16 via "$NODE"  # Services
	ip route add 10.244.0.0/24 via "$NODE" # pods
	on_node 'iptables -P FORWARD ACCEPT' # Docker has set it to DROP
	on_node 'tar -c -C /usr/bin busybox | docker import -c "ENTRYPOINT [\"/busybox\", \"sleep\", \"1d\"]" - localhost/pause:1 >/dev/null'
	load_image localhost/pause:1
	# The pods must fit on two CPUs, however many this machine has.
	daemon kubelet --config /etc/kubernetes/kubelet.yaml --kubeconfig /etc/kubernetes/kubeconfig --node-ip "$NODE" \
		--system-reserved cpu=$(($(getconf _NPROCESSORS_ONLN) - 2))
	daemon kube-proxy --kubeconfig /etc/kubernetes/kubeconfig --cluster-cidr 10.244.0.0/24 --conntrack-max-per-core 0 --oom-score-adj 0
	await kubectl wait --for condition=Ready node/node
	await kubectl get serviceaccount default
	say "$(on_node 'kubelet --version'), $("$packages/conda/bin/etcd" --version | sed -n 1p)"
}
