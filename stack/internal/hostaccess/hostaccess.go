// Package hostaccess tells package stack whether the program has access to the gVisor stacks of its
// hosts. Such a program expects to find its connections there, so its default TCP is gVisor's.
package hostaccess

// Linked is true if the program links package gvisorlink, which sets it when it is initialised.
var Linked bool
