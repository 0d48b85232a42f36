// Package tally counts something that a limit applies to, on all cores of a host. The count is
// exact, and yet the cores seldom write the same cache line.
//
//	parts := tally.New(cores, limit)
//	parts[k].Add(1) // on core k
//	if parts[k].Exceeds(limit) { … }
//
// A core reports its part to a shared estimate only when the part has changed by more than a step.
// The estimate decides most comparisons with the limit, and the sum of all parts decides the
// others.
package tally

import (
	"sync/atomic"

	"github.com/ringtail-net/ringtail/internal/base/adjacent"
)

// A Part is one core's part of a count. One goroutine at a time may call Add. Any goroutine may
// call the other methods.
type Part struct {
	count    *count
	own      atomic.Int64
	reported int64 // the value of own at the last report
	_        adjacent.Padding
}

// count is the state that the parts of a count share.
type count struct {
	parts    []Part
	step     int64
	_        adjacent.Padding
	estimate atomic.Int64 // the sum of the reported parts
	_        adjacent.Padding
}

// New returns the part of each core. limit affects only the speed: the estimate is off by at
// most 1/32 of it.
func New(cores, limit int) []Part {
	c := &count{parts: make([]Part, cores), step: int64(Step(limit/32, cores))}
	for k := range c.parts {
		c.parts[k].count = c
	}
	return c.parts
}

// Step returns by how much each core may deviate from its last report, so that all cores
// together deviate by at most tolerance.
func Step(tolerance, cores int) int {
	const largest = 128 // a larger step would save no measurable time
	return min(tolerance/cores, largest)
}

// Add changes the core's part.
func (p *Part) Add(n int) {
	change := p.own.Add(int64(n)) - p.reported
	if max(change, -change) > p.count.step {
		p.reported += change
		p.count.estimate.Add(change)
	}
}

// Own returns the core's part.
func (p *Part) Own() int { return int(p.own.Load()) }

// Sum returns the exact count. It reads a cache line of every core.
func (p *Part) Sum() (n int) {
	for k := range p.count.parts {
		n += p.count.parts[k].Own()
	}
	return n
}

// Bounds returns a range that contains the count. Its cost does not depend on the cores.
func (p *Part) Bounds() (low, high int) {
	estimate := int(p.count.estimate.Load())
	deviation := len(p.count.parts) * int(p.count.step)
	return estimate - deviation, estimate + deviation
}

// Exceeds reports whether the exact count is greater than n.
func (p *Part) Exceeds(n int) bool {
	low, high := p.Bounds()
	return low > n || (high > n && p.Sum() > n)
}
