package echotest

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"

	"github.com/ringtail-net/ringtail/api"
)

// BusyClients checks that a busy server keeps accepting. It connects 10,000 clients, one for every ten
// responses, and each client repeats its request as soon as it has the response. BusyClients fails unless
// all clients have been served after 300,000 responses. It resets their connections before it returns.
//
// Call it in a synctest bubble. Time stands still there, so no retransmission hides a dropped handshake.
func BusyClients(ctx context.Context, host *api.LibOS, server netip.AddrPort, request string) error {
	const clients, responsesPerConnect, maxResponses = 10_000, 10, 300_000
	lib := host.NewLibOS()
	defer lib.Exit()
	message := api.SGAOf([]byte(request))
	served := map[api.QD]bool{}
	var out [1]api.Completion
	for started, responses := 0, 0; len(served) < clients; {
		if responses == maxResponses {
			return fmt.Errorf("after %d responses, only %d of %d clients have been served", responses, len(served), clients)
		}
		if started < clients && started*responsesPerConnect <= responses {
			qd, err := lib.Socket(api.TCP)
			if err != nil {
				return err
			}
			lib.SetOption(qd, api.Linger(0))
			lib.Connect(qd, server)
			started++
		}
		_, err := lib.WaitNext(ctx, out[:])
		c := &out[0]
		if err = cmp.Or(err, c.Err); err != nil || c.EOF {
			return fmt.Errorf("a connection has ended after %d responses: %v", responses, err)
		}
		if c.Op == api.OpPop {
			c.SGA.Free()
			served[c.QD] = true
			responses++
		}
		if c.Op != api.OpPush {
			lib.Push(c.QD, message)
			lib.Pop(c.QD)
		}
	}
	return nil
}
