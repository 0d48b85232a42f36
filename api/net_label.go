package api

import "context"

type labelKey struct{}

// WithLabel returns a context that attaches a label to the dials and listens that use it. Labels
// keep simulations deterministic, and have no effect elsewhere.
//
// When several goroutines of a simulated host open sockets at the same instant, the simulation
// orders the sockets by label and then by address. If both are equal, the scheduler decides which
// goroutine gets which socket. Goroutines that may dial the same address at the same instant
// therefore need different labels.
func WithLabel(ctx context.Context, label string) context.Context {
	return context.WithValue(ctx, labelKey{}, label)
}

func labelOf(ctx context.Context) string {
	label, _ := ctx.Value(labelKey{}).(string)
	return label
}
