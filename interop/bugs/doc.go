// Package bugs finds known bugs of published libraries again, on a simulated network. Each directory
// has the test for one library, which is unchanged. docs/reference/bugs.md has the list.
//
// The file go.mod requires the versions with the bugs, and mended.mod those without them:
//
//	ringtail sim test ./redis -sim.runs=200
//	ringtail sim test ./redis -sim.runs=200 -modfile=mended.mod
//
// The test of this package checks that the first command fails, and that the second passes.
//
// The trap: with go.mod, the tests in the directories are meant to fail. Do not copy its versions.
package bugs
