# The node's cgroups: one in each hierarchy, below the cgroup that the caller is in. $work/cgroups lists them.

make_cgroups() {
	local controllers path parent dir
	while IFS=: read -r _ controllers path; do
		if [[ -z $controllers ]]; then
			parent=$(findmnt -fnt cgroup2 -o TARGET)$path
		else
			parent=$(findmnt -fnt cgroup -O "$controllers" -o TARGET)$path
		fi
		dir=${parent%/}/${work##*/}
		echo "$dir" >>"$work/cgroups"
		mkdir "$dir"
		if [[ $controllers == *cpuset* ]]; then # a new cpuset is empty, and admits no process
			cat "$parent/cpuset.cpus" >"$dir/cpuset.cpus"
			cat "$parent/cpuset.mems" >"$dir/cpuset.mems"
		fi
	done </proc/self/cgroup
}

# join_cgroups moves the calling subshell into them.
join_cgroups() {
	local dir
	while read -r dir; do
		echo "$BASHPID" >"$dir/cgroup.procs"
	done <"$work/cgroups"
}

# remove_cgroups waits until the kernel has ended their processes, which must have been killed.
remove_cgroups() {
	local dir end=$((SECONDS + 120))
	[[ -e $work/cgroups ]] || return 0
	while read -r dir; do
		while [[ -d $dir ]] && ! find "$dir" -depth -type d -delete 2>/dev/null; do
			((SECONDS < end)) || { echo "FAILED: processes remain in $dir" >&2 && return 1; }
			# runc freezes a container while it updates it, and a frozen process cannot die.
			find "$dir" -name freezer.state -exec sh -c 'echo THAWED >"$1"' sh {} \; 2>/dev/null || true
			sleep 0.1
		done
	done <"$work/cgroups"
}
