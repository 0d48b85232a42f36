// Tests for "ringtail sim test" with SetRealism(2), as they were written for commit 851b4eda. They are
// never edited. They compare nothing that depends on the segments that TCP sends.
package chaos

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/sim"
)

var names = []string{"a", "b", "c"}

// server is the main function of an ordinary program. It serves a greeting, and keeps saving it until
// it receives SIGTERM. Its argument is the period of the saves.
//
// The time of a fault at a disk call follows from the earlier syncs and preemptions, so faults.txt
// covers those too. No disk call waits for the network.
func server() {
	greeting := fmt.Sprintf("%s, start %d\n", os.Getenv("GREETING"), starts.Add(1))
	period, err := time.ParseDuration(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)
	go serve(greeting)

	var saves atomic.Int32
	for len(terminated) == 0 {
		time.Sleep(period)
		saves.Add(1) // the seed may preempt the goroutine here
		if err := save(greeting); err != nil {
			os.Exit(1)
		}
	}
	os.Exit(0)
}

// serve greets each client, and keeps the connection open. Such a connection has no timer, and ends at once
// with its process. So whether a reset of Chaos finds the connection does not depend on TCP.
func serve(greeting string) {
	config := net.ListenConfig{KeepAlive: -1}
	ln, err := config.Listen(context.Background(), "tcp", ":80")
	if err != nil {
		log.Fatal(err)
	}
	for {
		c, err := ln.Accept()
		if err != nil {
			log.Fatal(err)
		}
		defer c.Close()
		c.(*net.TCPConn).SetLinger(0)
		io.WriteString(c, greeting)
	}
}

// save replaces the file "greeting".
func save(greeting string) error {
	f, err := os.Create("greeting.new")
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.WriteString(greeting); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return os.Rename("greeting.new", "greeting")
}

// connect opens a connection to each server, and checks the greetings. The connections stay open.
func connect(w *sim.World, client *sim.Host) {
	dialer := api.Dialer{Net: client.Net(), Timeout: 10 * time.Second, KeepAlive: -1}
	for _, name := range names {
		c, err := dialer.Dial("tcp", name+":80")
		if err != nil {
			w.T.Fatal(err)
		}
		w.T.Cleanup(func() { c.Close() })
		want := strings.ToUpper(name) + ", start 1\n"
		if got, err := bufio.NewReader(c).ReadString('\n'); got != want {
			w.T.Errorf("%s responds with %q, %v", name, got, err)
		}
	}
}

// runCluster runs three servers under the default faults, and checks that they recover.
func runCluster(w *sim.World) {
	w.SetRealism(2)
	if now := time.Now(); !now.Equal(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)) {
		w.T.Errorf("the world begins at %v", now)
	}
	for i, name := range names {
		// Each host has its own period, so that no two hosts run at the same instant.
		period := time.Duration(200+10*i) * time.Millisecond
		w.NewHost(name, sim.HostConfig{
			Program: sim.Main(server),
			Args:    []string{period.String()},
			Env:     []string{"GREETING=" + strings.ToUpper(name)},
		})
	}
	client := w.Host("client")
	time.Sleep(time.Second)
	connect(w, client)
	time.Sleep(time.Until(w.Date().Add(5 * time.Second))) // however long the handshakes have taken

	stop := w.Chaos(sim.Chaos{})
	time.Sleep(20 * time.Second)
	stop()
	time.Sleep(10 * time.Second)
	connect(w, client)
}

// eachSeed runs f with seeds that together have every kind of fault of level 2.
func eachSeed(t *testing.T, f func(*sim.World)) {
	for _, seed := range []uint64{3, 4, 6, 13, 16, 21, 22} {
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
