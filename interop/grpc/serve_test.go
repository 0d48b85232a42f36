package grpc_test

import (
	"context"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/grpclog"
	"google.golang.org/grpc/interop"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/ringtail-net/ringtail/interop/internal/rig"
)

// canceled delays the answer of cancel_after_begin until the cancel has arrived. The suite
// does not do that, and the case fails if the answer is faster than the cancel.
func canceled(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	md, _ := metadata.FromIncomingContext(stream.Context())
	if info.FullMethod == testgrpc.TestService_StreamingInputCall_FullMethodName && len(md["key1"]) > 0 {
		stream = delayedStream{stream}
	}
	return handler(srv, stream)
}

// delayedStream is a stream that sends its answers only after the client's cancel.
type delayedStream struct{ grpc.ServerStream }

func (s delayedStream) SendMsg(m any) error {
	<-s.Context().Done()
	return s.ServerStream.SendMsg(m)
}

// serve runs a server with the suite's services until the test ends.
func serve(r *rig.Rig, s *grpc.Server) (addr string) {
	r.Helper()
	testgrpc.RegisterTestServiceServer(s, interop.NewTestServer())
	return serveOn(r, s, r.Listen())
}

func serveOn(r *rig.Rig, s *grpc.Server, ln net.Listener) (addr string) {
	served := make(chan error, 1)
	go func() { served <- s.Serve(ln) }()
	r.Cleanup(func() {
		s.Stop()
		if err := <-served; err != nil {
			r.Errorf("Serve: %v", err)
		}
	})
	return ln.Addr().String()
}

func dial(r *rig.Rig, addr string, creds credentials.TransportCredentials) *grpc.ClientConn {
	r.Helper()
	conn, err := grpc.NewClient("passthrough:///"+addr,
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return r.Client.Dial(ctx, "tcp", addr)
		}), grpc.WithTransportCredentials(creds))
	if err != nil {
		r.Fatal(err)
	}
	return conn
}

// connect dials, and closes the connection at the end of the test.
func connect(r *rig.Rig, addr string, creds credentials.TransportCredentials) *grpc.ClientConn {
	r.Helper()
	conn := dial(r, addr, creds)
	r.Cleanup(func() { conn.Close() })
	return conn
}

// failTest makes failures of the suite fail t. They call the logger's Fatal, which would end the
// process.
func failTest(t *testing.T) {
	current.Store(t)
	t.Cleanup(func() { current.Store(nil) })
}

// current is the test whose case is running.
var current atomic.Pointer[testing.T]

// gRPC's logger must be set before it is used.
func init() { grpclog.SetLoggerV2(testLogger{grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard)}) }

// testLogger is a logger whose Fatal fails the current test.
type testLogger struct{ grpclog.LoggerV2 }

func (testLogger) Fatal(args ...any)                 { current.Load().Fatal(args...) }
func (testLogger) Fatalln(args ...any)               { current.Load().Fatal(args...) }
func (testLogger) Fatalf(format string, args ...any) { current.Load().Fatalf(format, args...) }

// quiet discards the output of the soak, which prints a line for each call.
func quiet(t *testing.T) {
	stderr := os.Stderr
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	os.Stderr = null
	t.Cleanup(func() {
		os.Stderr = stderr
		null.Close()
	})
}
