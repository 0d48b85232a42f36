// Package failing has tests that fail with some seeds, or with all.
package failing

import "sync"

// A Stock has items for sale.
type Stock struct {
	mu    sync.Mutex
	Items int
}

// Sell takes an item if one is left. It releases the lock between the two, and that is the bug.
func (s *Stock) Sell() {
	s.mu.Lock()
	left := s.Items
	s.mu.Unlock()
	if left > 0 {
		s.mu.Lock()
		s.Items--
		s.mu.Unlock()
	}
}
