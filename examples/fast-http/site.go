package main

import (
	"fmt"
	"time"

	"github.com/valyala/fasthttp"
)

// handle is an ordinary handler, which also runs on a fasthttp.Server.
func handle(ctx *fasthttp.RequestCtx) {
	switch string(ctx.Path()) {
	case "/json":
		ctx.SetContentType("application/json")
		ctx.SetBodyString(`{"message":"Hello, world"}` + "\n")
	case "/echo":
		ctx.SetBody(ctx.PostBody())
	case "/slow":
		time.Sleep(100 * time.Millisecond) // stands for a query to a database
		fmt.Fprintln(ctx, "at last,", ctx.RemoteIP())
	default:
		ctx.NotFound()
	}
}

// isSlow reports whether handle may block for a request.
func isSlow(ctx *fasthttp.RequestCtx) bool { return string(ctx.Path()) == "/slow" }
