// Package actor lets a test execute single calls of package net in another process, the actor. The differential
// test of interop/build sends the same calls to an actor on the kernel and to an actor on a Ringtail host.
//
//	actor.Serve(os.Stdin, os.Stdout) // in the actor
//
//	client := actor.NewClient(stdin, stdout) // in the test
//	result := <-client.Start(actor.Call{Method: "Listen", Socket: "l", Network: "tcp", Address: ":80"})
//
// Actors send a fixed pattern of bytes, and check what they receive against that pattern. They work only on Linux.
package actor
