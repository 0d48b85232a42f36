package api

import "context"

type labelKey struct{}

// WithLabel returns a context that gives its dials and listens a label. A simulation
// orders sockets that several goroutines of a host open at the same moment by label
// and then by address. If both are the same, the scheduler decides which goroutine gets
// which socket. So goroutines that may dial one address at the same moment need
// different labels. Outside of a simulation a label has no effect.
func WithLabel(ctx context.Context, label string) context.Context {
	return context.WithValue(ctx, labelKey{}, label)
}

func labelOf(ctx context.Context) string {
	label, _ := ctx.Value(labelKey{}).(string)
	return label
}
