# Tests web-server.service in each form that the guide describes.

property() { on_node "systemctl show web-server -P $1"; }

# stop_unit WHO checks the stop, and the log of the last start.
stop_unit() {
	local id
	id=$(property InvocationID)
	on_node 'systemctl stop web-server; journalctl --sync'
	check "$1 stops cleanly" success "$(property Result)"
	check_log "$1" "$(on_node "journalctl -o cat _SYSTEMD_INVOCATION_ID=$id")"
}

# check_obeys_rule WHO RULE REASON starts the unit, checks that a later rule keeps the clients out, and stops it.
check_obeys_rule() {
	local id
	on_node 'systemctl start web-server'
	check_host_obeys "$1" "http://$NODE/" on_node "iptables -A $2 -j DROP"
	id=$(property InvocationID)
	on_node "iptables -D $2 -j DROP; systemctl stop web-server; journalctl --sync"
	check "$1 logs the reason" "*$3*" "$(on_node "journalctl -o cat _SYSTEMD_INVOCATION_ID=$id")"
}

test_systemd() {
	local url=http://$NODE/ line
	start_node systemd
	await on_node 'systemctl is-active systemd-journald'
	say "$(on_node 'systemctl --version | sed -n 1p')"
	follow Prepare 2
	check 'the check finds the interface' "*$NODE/24*(the host shares them)*" "$output"

	follow systemd 1
	check_host_serves 'the unit' "$url"
	follow systemd 2
	check 'ringtail ss shows its listener' '*LISTEN*' "$output"
	check 'the unit opens no port for metrics' '' "$(on_node 'ss -Hltn sport != 80')"
	check 'the unit can look for the fix in /proc/kallsyms' '*sk_reuseport_prog_free*' \
		"$(on_node "nsenter --target $(property MainPID) --mount grep -m 1 sk_reuseport_prog_free /proc/kallsyms")"
	on_node 'systemctl kill -s KILL web-server'
	await on_node 'systemctl show web-server -P NRestarts | grep -x 1'
	check_host_serves 'the unit after a crash' "$url"

	follow AF_XDP 1
	check_host_serves 'the unit on AF_XDP' "$url"
	check 'eth0 has an XDP program' 1 "$(xdp_programs)"
	stop_unit 'the unit on AF_XDP'
	on_node "sed -i 's/&ignore-firewall//' /etc/systemd/system/web-server.service.d/afxdp.conf; systemctl daemon-reload"
	check_obeys_rule 'the unit on afxdp: without ignore-firewall' "INPUT -s $GATEWAY" 'opens packet: instead of afxdp:'

	on_node 'rm -r /etc/systemd/system/web-server.service.d; systemctl daemon-reload'
	check_obeys_rule 'the unit' "OUTPUT -d $GATEWAY" 'an output rule'
	on_node 'systemctl start web-server'
	await get "$url"
	stop_unit 'the unit'

	on_node "sed -i 's/packet:eth0/afxdp:eth0?force\&ignore-firewall/' /etc/systemd/system/web-server.service
		systemctl daemon-reload; systemctl start web-server"
	await on_node 'systemctl show web-server -P NRestarts | grep -vx 0'
	on_node 'systemctl stop web-server; journalctl --sync'
	check 'without the drop-in, the log names what AF_XDP needs' '*CAP_BPF*' "$(on_node 'journalctl -o cat -u web-server')"

	line=$(guide 'A dedicated NIC or address' 1 ini)
	on_node "sed -i '0,/^Environment=.*/s||$line|' /etc/systemd/system/web-server.service
		systemctl daemon-reload; systemctl start web-server"
	check_host_serves 'the unit on its own address' http://10.77.0.2/
	stop_unit 'the unit on its own address'
}
