// Package nicmodel tests a host on dpdk: against a model of a NIC. Each row of the test gives the
// model one rule from the source of a real driver of DPDK. A model shows that Ringtail obeys that
// rule, but not that it works on the real NIC. Another test runs DPDK's bonding driver on two TAPs,
// against a model of a switch. The tests need root:
//
//	go test -tags dpdk ./internal/tests/nicmodel
package nicmodel
