# The checks that all parts share.

PATIENCE=600 # seconds; it only ends a test that hangs
passed=0 failed=0

say() { printf '[%3d s] %s\n' "$SECONDS" "$*"; }

# fail ends the run, with the last lines of every daemon's log.
fail() {
	tail -n 4 "$work"/*.log "$root"/var/log/*.log 2>/dev/null | cut -c -300 || true
	[[ ${running:-} != systemd ]] || on_node 'journalctl -n 20' || true
	say "FAILED: $*"
	exit 1
}

# check WHAT PATTERN GOT counts a test, which passes if the text matches the glob pattern.
check() {
	# shellcheck disable=SC2053 # a pattern
	if [[ $3 == $2 ]]; then
		passed=$((passed + 1))
		say "ok: $1"
	else
		failed=$((failed + 1))
		say "FAILED: $1: got '$3', want '$2'"
	fi
}

# await COMMAND… repeats a command until it succeeds.
await() {
	local end=$((SECONDS + PATIENCE))
	until "$@" &>"$work/await"; do
		((SECONDS < end)) || fail "$*: $(tail -n 5 "$work/await")"
		sleep 0.5
	done
}

get() { curl -sS --max-time 60 "$@"; }

# statuses COUNT URL prints the status of that many requests, each on a new connection. A failed one has 000.
statuses() { get --rate 50/s -H 'Connection: close' -o /dev/null -w '%{http_code}\n' "$2?[1-$1]" || true; }

# tally turns lines into a summary, such as "3 000, 17 200".
tally() { sort | uniq -c | awk '{ printf "%s%s %s", sep, $1, $2; sep = ", " }'; }

# kernel_accepts prints how many connections the kernel has accepted in the network namespaces of the web servers.
# It asks the kernel, so it does not rely on our own counters. Without a server, it prints nothing.
kernel_accepts() {
	local pid
	for pid in $(pgrep -x web-server); do # pgrep sees only our PID namespace
		cat "/proc/$pid/net/snmp"
	done | awk '/^Tcp: [0-9]/ { n += $7 } END { print n }' # PassiveOpens
}

# check_host_serves WHO URL checks that requests succeed, and that the kernel has accepted no connection so far.
check_host_serves() {
	await get "$2"
	check "$1 serves" '20 200' "$(statuses 20 "$2" | tally)"
	check "the kernel has served no client of $1" 0 "$(kernel_accepts)"
}

# check_host_obeys WHO URL COMMAND… checks that requests succeed until the command adds a rule that keeps the clients out.
check_host_obeys() {
	await get "$2"
	"${@:3}"
	await is_silent "$2"
	check "$1 obeys a new rule of the firewall" '3 000' "$(for _ in 1 2 3; do status_within_a_second "$2"; done | tally)"
}

status_within_a_second() { curl -s --max-time 1 -o /dev/null -w '%{http_code}\n' "$1" || true; }

is_silent() { [[ $(status_within_a_second "$1") == 000 ]]; }

# check_log WHO LOG checks that the server has started, and has given no warning but that of the key ignore-firewall.
check_log() {
	check "$1 has logged its start" '*ready:*' "$2"
	check "$1 has logged no problem" '' "$(grep -Ev '^(ready|metrics): |remove the key ignore-firewall if you rely on any of these' <<<"$2")"
}

# xdp_programs prints how many web servers have an XDP program on their eth0.
xdp_programs() {
	pgrep -x web-server | xargs -I PID nsenter --target PID --net ip link show eth0 2>/dev/null | grep -c prog/xdp
}
