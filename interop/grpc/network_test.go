package grpc_test

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/interop"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/ringtailtest"
)

func TestPassesUnderRingtailtest(t *testing.T) {
	if !testenv.Long() {
		ringtailtest.Run(t, testCalls)
		return
	}
	for name, link := range map[string]ringtailtest.Link{ // those of Run
		"long":  {Faults: "drop=5%,delay=20ms"},
		"short": {Faults: "drop=5%,delay=50us"},
		"split": {Faults: "delay=50us", Split: true},
		"stall": {Faults: "dup=5%,delay=50us", Split: true, Stall: true},
	} {
		link.Seeds = 1000
		t.Run(name, func(t *testing.T) { link.Run(t, testCalls) })
	}
}

// testCalls makes calls from two goroutines, with the shortest timeout that Run recommends.
func testCalls(t *testing.T, network *ringtailtest.Network) {
	ln, err := network.Host("server").Net().Listen("tcp", ":443")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer()
	testgrpc.RegisterTestServiceServer(s, interop.NewTestServer())
	go s.Serve(ln)
	defer s.Stop()

	client := network.Host("client").Net()
	conn, err := grpc.NewClient("passthrough:///server:443",
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return client.DialContext(ctx, "tcp", addr)
		}), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	var callers sync.WaitGroup
	for range 2 {
		callers.Go(func() {
			for _, size := range []int{10, 4000} {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				request := &testgrpc.SimpleRequest{ResponseSize: int32(size), Payload: &testgrpc.Payload{Body: make([]byte, size)}}
				response, err := testgrpc.NewTestServiceClient(conn).UnaryCall(ctx, request)
				cancel()
				if got := len(response.GetPayload().GetBody()); got != size {
					t.Errorf("a call returns %d bytes and %v, want %d bytes", got, err, size)
				}
			}
		})
	}
	callers.Wait()
}
