// Tests for "ringtail sim test" with SetRealism(1), as they were written for commit 3426025. They are
// never edited. They compare nothing that depends on the segments that TCP sends.
package chaos

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/sim"
)

var names = []string{"a", "b", "c"}

// server is the main function of an ordinary program. It serves its name, and keeps saving it.
//
// The time of a fault at a disk call follows from the earlier syncs and preemptions, so faults.txt
// covers those too. No disk call waits for the network.
func server() {
	name, err := os.Hostname()
	if err != nil {
		log.Fatal(err)
	}
	handler := func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, name) }
	go func() { log.Fatal(http.ListenAndServe(":80", http.HandlerFunc(handler))) }()

	// Each host has its own period, so that no two hosts run at the same instant.
	period := time.Duration(200+10*slices.Index(names, name)) * time.Millisecond
	var mu sync.Mutex
	for {
		time.Sleep(period)
		mu.Lock() // the seed may preempt the goroutine here
		err := save(name)
		mu.Unlock()
		if err != nil {
			os.Exit(1)
		}
	}
}

// save replaces the file "name".
func save(name string) error {
	f, err := os.Create("name.new")
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.WriteString(name); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return os.Rename("name.new", "name")
}

func askName(host string) (string, error) {
	client := http.Client{Timeout: 10 * time.Second}
	resp, err := client.Get("http://" + host)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	name, err := io.ReadAll(resp.Body)
	return string(name), err
}

// runCluster runs three servers under the default faults, and checks that they recover.
func runCluster(w *sim.World) {
	w.SetRealism(1)
	if now := time.Now(); !now.Equal(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)) {
		w.T.Errorf("the world begins at %v", now)
	}
	for _, name := range names {
		w.NewHost(name, sim.HostConfig{Program: sim.Main(server)})
	}
	client := w.Host("client")
	stop := w.Chaos(sim.Chaos{})
	time.Sleep(30 * time.Second)
	stop()
	time.Sleep(10 * time.Second)
	client.Do(func() {
		for _, name := range names {
			if got, err := askName(name); got != name {
				w.T.Errorf("%s responds with %q, %v", name, got, err)
			}
		}
	})
}

// eachSeed runs f with seeds that together have every kind of fault of level 1.
func eachSeed(t *testing.T, f func(*sim.World)) {
	for _, seed := range []uint64{2, 3, 4, 5, 12, 16} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { sim.Run(t, seed, f) })
	}
}

func TestClusterRecovers(t *testing.T) {
	eachSeed(t, runCluster)
}

// TestListFaults fails on purpose, because the report of a failed test lists the faults.
// faults.txt has those lists.
func TestListFaults(t *testing.T) {
	eachSeed(t, func(w *sim.World) {
		runCluster(w)
		w.T.Error("this failure prints the faults")
	})
}
