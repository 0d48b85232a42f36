// Package nethttp tests the server and client of net/http on Ringtail hosts, over HTTP/1.1 and
// HTTP/2. These lines are the only change that a program needs, as the example shows:
//
//	ln, err := host.Net().Listen("tcp", ":80")
//	http.Serve(ln, handler)
//
//	client := &http.Client{Transport: &http.Transport{DialContext: host.Net().DialContext}}
//
// [http.Get] and [http.ListenAndServe] use the kernel's network instead.
package nethttp
