// Package seed tests which hosts repeat their frames for one value of Config.Seed, and which must not.
// It has tests only. The long form runs each of 20 seeds 100 times, with 1, 2 and 8 Ps:
//
//	go test ./internal/tests/seed -ringtail.long
package seed
