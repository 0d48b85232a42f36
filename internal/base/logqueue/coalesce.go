package logqueue

import (
	"context"
	"log/slog"
)

// countKey names the attribute that holds a record's number of events, as a uint64.
const countKey = "count"

type coalescingKey struct{}

// Coalesced returns the context for a record that is never dropped, such as the warning of a limit:
//
//	log.WarnContext(logqueue.Coalesced(&s.dropped), "datagrams were dropped", "count", count)
//
// A queue holds at most one record for each key, so the number of keys must be bounded. That record
// keeps its place and its time. It takes the attributes of the newest record, and the sum of the counts.
func Coalesced(key any) context.Context {
	return context.WithValue(context.Background(), coalescingKey{}, key)
}

// merge returns the record that replaces two records with the same key.
func merge(older, newer slog.Record) slog.Record {
	var olderCount uint64
	for a := range older.Attrs {
		if isCount(a) {
			olderCount = a.Value.Uint64()
		}
	}
	merged := slog.NewRecord(older.Time, newer.Level, newer.Message, newer.PC)
	for a := range newer.Attrs {
		if isCount(a) {
			a = slog.Uint64(countKey, olderCount+a.Value.Uint64())
		}
		merged.AddAttrs(a)
	}
	return merged
}

func isCount(a slog.Attr) bool { return a.Key == countKey && a.Value.Kind() == slog.KindUint64 }
