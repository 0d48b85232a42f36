// Package badger finds two bugs of badger 4.9.6: the garbage collection of the value log revives
// deleted keys, and a commit ignores a failed sync.
//
// The deleted key. The garbage collection of the value log (rewrite in value.go) looks up each value at
// its own version, so it does not see a later deletion, and copies the value to the memtable. A
// compaction of the older tables then drops the tombstone. Pull request 2310 protects only the
// tombstones that are written during the collection. TestDeletedKeyStaysDeleted shows the bug on a real
// disk, without the simulator.
//
// The empty value. If the sync of the value log fails, write (value.go) only logs the error. The commit
// succeeds, and so do later commits. After a power loss, open truncates the value log at the first
// damaged entry, which also removes the later values. yieldItemValue (iterator.go) only logs that it
// cannot read such a value, so the caller receives an empty value and no error. Issues 1954 and 2000
// are related: they report values that are missing after a power loss, but without SyncWrites.
package badger

import (
	"errors"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/ringtail-net/ringtail/interop/bugs/search/internal/storetest"
)

func TestCommitsAreKept(t *testing.T) {
	storetest.Run(t, func() (storetest.Store, error) {
		// Small limits make flushes, compactions and new value logs frequent.
		options := badger.DefaultOptions("/data").WithSyncWrites(true).
			WithMemTableSize(128 << 10).WithValueThreshold(4 << 10).WithValueLogFileSize(1 << 20).
			WithNumLevelZeroTables(2).WithBlockCacheSize(1 << 20)
		db, err := badger.Open(options)
		return store{db}, err
	})
}

type store struct{ db *badger.DB }

func (s store) Get(key string) ([]byte, error) {
	txn := s.db.NewTransaction(false)
	defer txn.Discard()
	item, err := txn.Get([]byte(key))
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return item.ValueCopy(nil)
}

func (s store) Commit(writes []storetest.Write) error {
	txn := s.db.NewTransaction(true)
	defer txn.Discard()
	for _, write := range writes {
		var err error
		if write.Value == nil {
			err = txn.Delete([]byte(write.Key))
		} else {
			err = txn.Set([]byte(write.Key), write.Value)
		}
		if err != nil {
			return err
		}
	}
	return txn.Commit()
}

func (s store) Compact() error {
	err := s.db.RunValueLogGC(0.5)
	if errors.Is(err, badger.ErrNoRewrite) || errors.Is(err, badger.ErrRejected) {
		return nil // there is too little garbage, or another writer collects it
	}
	return err
}

// The shortest form of a failure of TestCommitsAreKept, on the real disk and without any fault.
func TestDeletedKeyStaysDeleted(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	options := badger.DefaultOptions(t.TempDir()).WithValueThreshold(1000).WithLogger(nil)
	session := func(options badger.Options, f func(store)) { // Close writes the memtable to level 0
		db, err := badger.Open(options)
		check(err)
		defer db.Close()
		f(store{db})
	}

	// The key's value is in a value log that is mostly garbage.
	session(options, func(s store) {
		check(s.Commit([]storetest.Write{{Key: "key", Value: make([]byte, 2000)}}))
		check(s.Commit([]storetest.Write{{Key: "other", Value: make([]byte, 20000)}}))
		check(s.Commit([]storetest.Write{{Key: "other", Value: []byte("small")}}))
	})
	session(options.WithCompactL0OnClose(true), func(store) {})

	session(options, func(s store) { check(s.Commit([]storetest.Write{{Key: "key"}})) })
	session(options, func(s store) {
		check(s.db.RunValueLogGC(0.5)) // copies the deleted value to the memtable
		check(s.db.Flatten(1))         // drops the tombstone
		value, err := s.Get("key")
		check(err)
		if value != nil {
			t.Errorf("the key was deleted, and has a value of %d bytes again", len(value))
		}
	})
}
