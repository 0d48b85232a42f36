// Package frameworks tests chi, fasthttp and Fiber on Ringtail hosts, over a lossy link in virtual
// time. Each of them needs only the host's listener:
//
//	ln, err := host.Net().Listen("tcp", ":80")
//
//	err = http.Serve(ln, router)      // chi, or any other http.Handler
//	err = fasthttp.Serve(ln, handler) // fasthttp
//	err = app.Listener(ln)            // Fiber
//
// Their functions that take an address, such as Fiber's Listen, use the kernel's network instead.
package frameworks
