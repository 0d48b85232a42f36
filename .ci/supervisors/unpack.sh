# Makes the node's file system in $root, from the downloads in $packages.

SUITE=trixie
DEBIAN=('?essential' systemd mount mawk procps iproute2 iptables busybox-static
	docker.io docker-cli docker-buildx containerd runc containernetworking-plugins)
CONDA=(kubernetes-server=1.34 kubernetes-client=1.34 etcd)

download() {
	if [[ ! -e $packages/debs/complete ]]; then
		mkdir -p "$packages/debs/partial"
		.ci/apt-from "$SUITE" "$packages/apt" apt-get install -qq --download-only --no-install-recommends \
			-o Dir::State::status=/dev/null -o Debug::NoLocking=1 -o "Dir::Cache::Archives=$packages/debs" "${DEBIAN[@]}" >/dev/null
		touch "$packages/debs/complete"
	fi
	if wants_cluster && [[ ! -e $packages/conda/complete ]]; then
		# With another home, micromamba neither fills the user's cache nor registers the environment there.
		[[ ! -e ~/.condarc ]] || cp ~/.condarc "$packages" # it may name a mirror
		HOME=$packages MAMBA_ROOT_PREFIX=$packages/mamba \
			micromamba create -q -y -p "$packages/conda" --override-channels -c conda-forge "${CONDA[@]}"
		touch "$packages/conda/complete"
	fi
}

# unpack runs none of the packages' scripts, and does the little that we need of them.
unpack() {
	local deb name
	mkdir -p "$root/mnt"
	for deb in "$packages"/debs/base-files_*.deb "$packages"/debs/*.deb; do
		dpkg --fsys-tarfile "$deb" | tar -x -C "$root" --keep-directory-symlink --exclude=./usr/share/{doc,man,locale}
	done
	for name in passwd group; do
		cp "$root/usr/share/base-passwd/$name.master" "$root/etc/$name"
	done
	echo docker:x:900: >>"$root/etc/group"
	for name in ip{,6}tables{,-save,-restore}; do
		ln -s xtables-nft-multi "$root/usr/sbin/$name"
	done
	ln -s mawk "$root/usr/bin/awk"
	ln -sfn /run "$root/var/run"
	mkdir -p "$root/usr/local/bin"
	! wants_cluster || cp "$packages"/conda/bin/{kubectl,kubelet,kube-proxy} "$root/usr/local/bin"

	cp -r .ci/supervisors/etc "$root"
	echo '127.0.0.1 localhost node' >"$root/etc/hosts"
	: >"$root/etc/resolv.conf"
	printf '%032d\n' 1 >"$root/etc/machine-id" # or the first boot would enable every unit
	# A normal boot would apply sysctls, load modules and set up devices.
	rm -rf "$root"/usr/lib/systemd/system/*.wants "$root/usr/lib/systemd/system-generators"
}

# build_programs follows the guide. Its commands write to examples/deploy, so the node's copy is mounted there.
build_programs() {
	local commands
	commands=$(guide Prepare 1)
	mkdir "$root/srv"
	git ls-files -z --cached --others --exclude-standard examples/{ci,deploy} | xargs -0 cp --parents -t "$root/srv"
	unshare --mount bash -ec "mount --bind '$root/srv/examples/deploy' examples/deploy; $commands"
}

# build_job compiles a failing test in a user's module, as examples/ci/Dockerfile says.
build_job() {
	local module=github.com/ringtail-net/ringtail shop=$work/shop
	mkdir -p "$shop/orders"
	cp examples/docs/order_test.go "$shop/orders"
	cp go.mod go.sum "$shop"
	go -C "$shop" mod edit -module=example.com/shop -require="$module@v0.0.0" -replace="$module=$PWD"
	env -C "$shop" CGO_ENABLED=0 "$root/srv/examples/deploy/ringtail" sim test ./orders -c -o "$root/srv/examples/ci/orders.test"
}
