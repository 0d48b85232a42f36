// Package pods tests a service with RINGTAIL_ADDR=kernel on the networks that containers and pods have.
// The plugins of the Container Network Interface (CNI) set up some of them, and the others are
// imitated. TestKernelDecides compares the service with the kernel's own socket, behind firewalls, NAT
// and unusual routes. The tests have a build tag, because they need root and Debian's packages
// containernetworking-plugins, iptables and nftables:
//
//	go test -tags pods ./internal/tests/pods
//
// Some kernels lack the driver ipvlan, so CI runs that network in the guest of .ci/lab/lab.
package pods
