// Package examples_test holds the code that the documents show, so that it is compiled and run.
package examples_test
