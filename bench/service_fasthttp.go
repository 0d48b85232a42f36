package main

import (
	"github.com/valyala/fasthttp"

	"github.com/ringtail-net/ringtail/bench/internal/serve"
)

func init() { serve.Services["fasthttp"] = serveFastHTTP }

// serveFastHTTP runs fasthttp's own server, which has a goroutine for each connection. It sends the
// same response as /json of the example fast-http.
func serveFastHTTP(f serve.NetAPI, _ string) error {
	ln, err := f.Listen(serve.HTTPPort)
	if err != nil {
		return err
	}
	go fasthttp.Serve(ln, func(ctx *fasthttp.RequestCtx) {
		if string(ctx.Path()) != "/json" {
			ctx.NotFound()
			return
		}
		ctx.SetContentType("application/json")
		ctx.SetBodyString(`{"message":"Hello, world"}` + "\n")
	})
	return nil
}
