// Package host tests package ringtail as a program uses it: configurations, flags, devices, both APIs and
// shutdown. It has tests only:
//
//	go test ./internal/tests/host
//
// They are not in package core, because one of its tests needs a binary without drivers.
package host
