package serve

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
)

// serveGRPC serves gRPC's health service without TLS. Its method Check is a unary call with
// protocol buffers, and needs no generated code in this module.
func serveGRPC(f NetAPI) error {
	ln, err := f.Listen(GRPCPort)
	if err != nil {
		return err
	}
	server := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	go server.Serve(ln)
	return nil
}
