// Tests with synctest, as they were written for -sim.all of commit e13212a6. They are never edited,
// and ../commands.sh runs them. They open no host, because a seed on loopback: repeats its run only
// within one release.
package bubbles

import (
	cryptorand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestChoices has two bubbles, because each bubble of a test gets other numbers.
func TestChoices(t *testing.T) {
	for range 2 {
		synctest.Test(t, func(*testing.T) {
			printNumbers()
			printSelects()
			printTurns("goroutines", 0)
			printTurns("sleepers", time.Second)
			fmt.Println("result: time", time.Now().UTC().Format(time.RFC3339Nano))
		})
	}
}

func printNumbers() {
	secret := make([]byte, 8)
	cryptorand.Read(secret)
	fmt.Printf("result: math/rand/v2 %d, crypto/rand %x\n", rand.Uint64(), secret)
}

func printSelects() {
	ready := make(chan struct{})
	close(ready)
	chosen := ""
	for range 16 {
		select {
		case <-ready:
			chosen += "a"
		case <-ready:
			chosen += "b"
		}
	}
	fmt.Println("result: select", chosen)
}

// printTurns prints the order in which goroutines get a mutex, which shows their preemptions.
func printTurns(name string, sleep time.Duration) {
	var (
		mutex sync.Mutex
		group sync.WaitGroup
		turns []rune
	)
	for _, letter := range "abcd" {
		group.Go(func() {
			time.Sleep(sleep)
			for range 4 {
				mutex.Lock()
				turns = append(turns, letter)
				mutex.Unlock()
			}
		})
	}
	group.Wait()
	fmt.Println("result:", name, string(turns))
}
