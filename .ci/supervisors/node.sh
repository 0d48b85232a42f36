# Starts and stops the node, and runs commands on it.

# The node's eth0 has this address and the default route. Its eth1 has no address, and leads to 10.77.0.1.
NODE=10.78.0.2
GATEWAY=10.78.0.1

# confined COMMAND… replaces the calling subshell by a command that runs in the node's cgroups, without the
# capabilities that reach beyond namespaces.
confined() {
	join_cgroups
	exec setpriv --bounding-set -sys_module,-sys_time,-sys_boot,-sys_rawio,-audit_control,-audit_read,-syslog \
		env -i container=ci HOME=/tmp KUBECONFIG=/etc/kubernetes/kubeconfig PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$@"
}

# on_node SCRIPT runs commands of bash in the node's copy of examples/deploy.
on_node() (confined nsenter --target "$init" --all bash -eo pipefail -c "cd /srv/examples/deploy; $1")

# follow HEADING N runs a code block of the guide on the node, and leaves its output in $output.
follow() {
	local commands
	commands=$(guide "$@")
	say "deploy.md: $1, block $2"
	output=$(on_node "$commands" 2>&1) || fail "$commands"$'\n'"$output"
}

# daemon NAME ARGUMENT… starts a program on the node.
daemon() { on_node "$* </dev/null >/var/log/$1.log 2>&1 &"; }

# start_node systemd|shell boots the node with that init, unless it is running already.
start_node() {
	[[ $1 != "${running:-}" ]] || return 0
	[[ -z ${running:-} ]] || stop_node
	running=$1
	confined unshare --net --mount --pid --cgroup --uts --ipc --kill-child .ci/supervisors/boot "$root" "$1" &>"$work/boot.log" &
	await pgrep -P $!
	init=$(pgrep -P $!)
	await test -e "/proc/$init/root/run/booted"
	ip link add lan0 up type veth peer eth0 netns "$init"
	ip link add lan1 up type veth peer eth1 netns "$init"
	ip address add $GATEWAY/24 dev lan0
	ip address add 10.77.0.1/24 dev lan1
	on_node "for link in lo eth0 eth1; do ip link set \$link up; done
		ip address add $NODE/24 dev eth0
		ip route add default via $GATEWAY"
}

stop_node() {
	ip link delete lan0
	ip link delete lan1
	kill -KILL "$init"
	await test ! -e "/proc/$init"
}

start_docker() {
	[[ ${running:-} != shell ]] || return 0
	start_node shell
	daemon containerd
	await on_node 'ctr version'
	daemon dockerd --containerd /run/containerd/containerd.sock
	await on_node 'docker info'
	say "$(on_node 'dockerd --version; containerd --version; runc --version' | grep -E '^(Docker|containerd|runc) ' | xargs)"
}
