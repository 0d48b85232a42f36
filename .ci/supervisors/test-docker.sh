# Tests the Dockerfile and docker-run.sh.

test_docker() {
	local url=http://$NODE:8080/
	start_docker
	follow Docker 1
	check_host_serves 'the container' "$url"
	follow Docker 2
	check 'ringtail ss shows its listener' '*LISTEN*' "$output"
	check_log 'the container' "$(on_node 'docker logs web-server 2>&1')"

	follow AF_XDP 2
	check_host_serves 'the container on AF_XDP' "$url"
	check 'its eth0 has an XDP program' 1 "$(xdp_programs)"
	check 'it stops cleanly' 0 "$(on_node 'docker stop web-server >/dev/null; docker wait web-server')"
	check_log 'the container on AF_XDP' "$(on_node 'docker logs web-server 2>&1')"
}
