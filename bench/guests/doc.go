// Package guests measures Ringtail as the network of a guest, beside other programs that do that job. It is a module of
// its own, so that no other build compiles those peers.
//
//	go -C bench/guests test -run '^$' -bench .
//
// Each benchmark runs Ringtail and its peers alternately, checks that the bytes have arrived, and reports the ratio.
// Traffic stays on 127.0.0.0/8 or inside network namespaces.
package guests
