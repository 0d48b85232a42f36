package volume

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A history is a file that changes at random, with all versions that it had since its last sync.
type history struct {
	testVolume
	file      *Inode
	now       time.Time
	versions  []version
	truncated bool // since the last sync
}

type version struct {
	data     []byte
	replaced time.Time // zero for the latest version
}

// change makes one random change. No two writes have the same byte.
func (h *history) change(fill byte) {
	h.now = h.now.Add(time.Duration(h.rnd.IntN(30)) * time.Second)
	at := int64(h.rnd.IntN(len(h.file.data) + 600))
	switch h.rnd.IntN(6) {
	case 0:
		h.must(h.Resize(h.file, at*int64(h.rnd.IntN(2)), h.now))
		h.truncated = true
	case 1:
		h.Sync(h.file)
		h.versions = nil
		h.truncated = false
	default:
		_, err := h.Write(h.file, bytes.Repeat([]byte{fill}, 1+h.rnd.IntN(1500)), at, h.now)
		h.must(err)
	}
	if len(h.versions) > 0 {
		h.versions[len(h.versions)-1].replaced = h.now
	}
	h.versions = append(h.versions, version{data: bytes.Clone(h.file.data)})
}

// newHistory returns a file with several changes that no crash has touched yet.
func newHistory(v testVolume) *history {
	h := &history{testVolume: v, file: v.writeFile("file", nil), now: now, versions: []version{{}}}
	v.SyncAll()
	for i := range 1 + v.rnd.IntN(12) {
		h.change(byte(1 + i))
	}
	return h
}

// padded returns a range of data, with zeros beyond its end.
func padded(data []byte, from, to int) []byte { return slices.Concat(data, make([]byte, to))[from:to] }

// A crash leaves a length and sectors that the file has had recently.
func TestCrashLeavesRecentVersions(t *testing.T) {
	v := newVolume(t)
	for round := range testenv.Size(300, 1000, 100_000) {
		h := newHistory(v)
		crashed := h.now.Add(time.Duration(v.rnd.IntN(70)) * time.Second)
		v.crashAt(crashed, func(Loss) bool { return v.rnd.IntN(4) > 0 })
		got := h.file.data

		hadLength := func(v version) bool { return len(v.data) == len(got) }
		if len(got)%sectorSize != 0 && !slices.ContainsFunc(h.versions, hadLength) {
			t.Fatalf("round %d: the file never had %d bytes", round, len(got))
		}
		if isWrittenBack(h.now, crashed) && !bytes.Equal(got, h.versions[len(h.versions)-1].data) {
			t.Fatalf("round %d: an old change is lost", round)
		}
		// A truncation drops dirty data shortly before its writeback, so that data's predecessor
		// can live for twice as long.
		recent := slices.DeleteFunc(h.versions, func(v version) bool {
			return !v.replaced.IsZero() && crashed.Sub(v.replaced) > 2*writebackTime
		})
		for from := 0; from < len(got); from += sectorSize {
			to := min(from+sectorSize, len(got))
			sector := bytes.TrimRight(got[from:to], "\x00") // a truncation may have cut an old version
			hadSector := func(v version) bool {
				had := padded(v.data, from, to)
				return bytes.Equal(had, got[from:to]) || h.truncated && bytes.HasPrefix(had, sector)
			}
			if !slices.ContainsFunc(recent, hadSector) {
				t.Fatalf("round %d: the sector at %d has no recent version: %v", round, from, got[from:to])
			}
		}
	}
}

// Crash reports every loss, so a crash whose losses are all refused changes nothing.
func TestCrashWithoutLosses(t *testing.T) {
	v := newVolume(t)
	for round := range testenv.Size(100, 300, 30_000) {
		h := newHistory(v)
		v.writeFile(fmt.Sprint("new", round%3), []byte("x"))
		v.must(v.Rename(fmt.Sprint("new", round%3), "renamed", h.now))
		h.change(0xff)
		want := v.Checksums()
		var ids []string
		v.crashAt(h.now, func(loss Loss) bool {
			if slices.Contains(ids, loss.ID) {
				t.Errorf("two losses have the ID %q", loss.ID)
			}
			ids = append(ids, loss.ID)
			return false
		})
		if got := v.Checksums(); !maps.Equal(got, want) {
			t.Fatalf("round %d: the files are %v, want %v", round, got, want)
		}
	}
}

// outcomes returns the states that crashes leave after a change, in sorted order. Before the
// change, the files a and b are synced.
func outcomes(t *testing.T, strict bool, change func(v testVolume, a, b *Inode)) string {
	v, seen := newVolume(t), map[string]bool{}
	for range 300 {
		v.Volume = New(now, strict)
		a, b := v.writeFile("a", []byte("aa")), v.writeFile("b", []byte("bb"))
		v.must(v.MkdirAll("dir", 0o777, now))
		v.SyncAll()
		change(v, a, b)
		v.crash()
		var files []string
		v.root.walk(".", func(name string, n *Inode) {
			files = append(files, name+"="+strings.ReplaceAll(string(n.data), "\x00", "0"))
		})
		slices.Sort(files)
		seen[strings.Join(files, " ")] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(seen)), ", ")
}

func TestOrderOfTheJournal(t *testing.T) {
	write := func(v testVolume, n *Inode, at int64) {
		_, err := v.Write(n, []byte("x"), at, now)
		v.must(err)
	}
	rename := func(v testVolume) { v.must(v.Rename("a", "c", now)) }
	syncDir := func(v testVolume, name string) {
		dir, err := v.Open(name, os.O_RDONLY, 0, now)
		v.must(err)
		v.Sync(dir)
	}
	for _, test := range []struct {
		what        string
		change      func(v testVolume, a, b *Inode)
		strict, lax string // lax is empty if it equals strict
	}{
		{"sync of an overwritten file", func(v testVolume, _, b *Inode) {
			rename(v)
			write(v, b, 0)
			v.Sync(b)
		}, "a=aa b=xb, b=xb c=aa", "b=xb c=aa"},
		{"sync of another directory", func(v testVolume, _, _ *Inode) {
			rename(v)
			syncDir(v, "dir")
		}, "a=aa b=bb, b=bb c=aa", "b=bb c=aa"},
		{"sync of the directory", func(v testVolume, _, _ *Inode) {
			rename(v)
			syncDir(v, ".")
		}, "b=bb c=aa", ""},
		{"sync of the renamed file", func(v testVolume, a, _ *Inode) {
			rename(v)
			v.Sync(a)
		}, "b=bb c=aa", ""},
		{"sync of an earlier append", func(v testVolume, _, b *Inode) {
			write(v, b, 2)
			rename(v)
			v.Sync(b)
		}, "b=bbx c=aa", ""},
		{"an append does not overtake a rename", func(v testVolume, _, b *Inode) {
			rename(v)
			write(v, b, 2)
		}, "a=aa b=bb, b=bb c=aa, b=bb0 c=aa, b=bbx c=aa", ""},
		{"a rename does not overtake a truncation", func(v testVolume, _, b *Inode) {
			v.must(v.Resize(b, 0, now))
			rename(v)
		}, "a=aa b=, a=aa b=bb, b= c=aa", ""},
		{"a replaced file is old, empty, zero or new", func(v testVolume, _, _ *Inode) {
			v.writeFile("a", []byte("xxxx"))
		}, "a= b=bb, a=0000 b=bb, a=aa b=bb, a=xxxx b=bb", ""},
		{"an old rename", func(v testVolume, _, _ *Inode) {
			v.must(v.Rename("a", "c", now.Add(-writebackTime)))
		}, "b=bb c=aa", ""},
	} {
		if got := outcomes(t, true, test.change); got != test.strict {
			t.Errorf("%s: got %q, want %q", test.what, got, test.strict)
		}
		want := cmp.Or(test.lax, test.strict)
		if got := outcomes(t, false, test.change); got != want {
			t.Errorf("%s, not strict: got %q, want %q", test.what, got, want)
		}
	}
}

// Writeback does not retry what a sync has failed to write, and a failed sync does not endanger
// what was written back before.
func TestWritebackAndFailedSync(t *testing.T) {
	for _, test := range []struct {
		written, failed time.Duration // before the crash
		want            string
	}{
		{time.Hour, time.Hour, "a=aa b=bb, a=xx b=bb"},
		{time.Hour, time.Minute, "a=xx b=bb"},
	} {
		got := outcomes(t, true, func(v testVolume, a, _ *Inode) {
			_, err := v.Write(a, []byte("xx"), 0, now.Add(-test.written))
			v.must(err)
			v.FailSync(a, now.Add(-test.failed), "a sync failed")
		})
		if got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
