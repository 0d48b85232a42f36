// Package grpc tests grpc-go on Ringtail hosts, using the cases of gRPC's own interoperability
// suite. The server needs a listener from the host, and the client needs the host's dial function:
//
//	ln, err := host.Net().Listen("tcp", ":443")
//	server.Serve(ln)
//
//	conn, err := grpc.NewClient("passthrough:///10.0.0.1:443",
//		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
//			return host.Net().DialContext(ctx, "tcp", addr)
//		}), …)
//
// Without "passthrough:" in the target, gRPC resolves the name with the machine's resolver before
// it dials.
package grpc
