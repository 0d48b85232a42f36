// Tests for "ringtail sim test", as they were written for commit 17d2687. They are never edited.
// They compare nothing that depends on the segments that TCP sends.
package chaos

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/sim"
)

var names = []string{"a", "b", "c"}

// server is the main function of an ordinary program. It keeps asking its peers for their names.
func server() {
	name, err := os.Hostname()
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		for range time.Tick(time.Second) {
			for _, peer := range names {
				askName(peer)
			}
		}
	}()
	handler := func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, name) }
	log.Fatal(http.ListenAndServe(":80", http.HandlerFunc(handler)))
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
	for _, name := range names {
		w.NewHost(name, sim.HostConfig{Program: sim.Main(server)})
	}
	client := w.Host("client")
	stop := w.Chaos(sim.Chaos{})
	time.Sleep(80 * time.Second)
	stop()
	time.Sleep(time.Minute)
	client.Do(func() {
		for _, name := range names {
			if got, err := askName(name); got != name {
				w.T.Errorf("%s responds with %q, %v", name, got, err)
			}
		}
	})
}

func TestClusterRecovers(t *testing.T) {
	sim.Run(t, 1, runCluster)
}

// TestListFaults fails on purpose, because the report of a failed test lists the faults.
// faults.txt has those lists.
func TestListFaults(t *testing.T) {
	for seed := uint64(1); seed <= 3; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			sim.Run(t, seed, func(w *sim.World) {
				runCluster(w)
				w.T.Error("this failure prints the faults")
			})
		})
	}
}
