// Package repotest checks rules for the whole repository: the imports between
// layers, the types in the exported API, the form of files, and whether the documents
// match the code. It has tests only, and they need no network and no privileges:
//
//	go test ./internal/tests/repotest -ringtail.full
//
// A failure prints the reason for the rule. To change a rule, change its table here,
// with the reason, in the same commit as the code that needs it.
//
// The rules cover the files of all systems and build tags, and those of nested modules.
// Test files may import any package.
//
// No rule finds tests that check the same thing. To prune those, disable one check in the source at
// a time and see which tests fail. That's cheap if you build a copy of the source once, with
// -overlay, in which a variable selects the check. A test that is never the only one to fail is a
// candidate: remove one at a time, and repeat. If an important check fails no test, add a case.
//
// Note: these tests read the working tree, not the last commit. They can fail
// because of a file that will not be committed.
package repotest
