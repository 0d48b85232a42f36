package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestPinBindsOneThread(t *testing.T) {
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		t.Fatal(err)
	}
	cpu := 0
	for !allowed.IsSet(cpu) {
		cpu++
	}
	before := threadsBoundTo(t, cpu) // Go keeps the main thread of an earlier run
	c := connect(t, "--pin", strconv.Itoa(cpu))()
	fmt.Fprint(c, "PING\n")
	expect(t, c, "+PONG\r\n")
	if bound := threadsBoundTo(t, cpu); bound == 0 || (bound > before+1 && allowed.Count() > 1) {
		t.Errorf("%d threads are bound to CPU %d, and %d were before", bound, cpu, before)
	}
}

func threadsBoundTo(t *testing.T, cpu int) (bound int) {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	for _, thread := range threads {
		var cpus unix.CPUSet
		id, _ := strconv.Atoi(thread.Name())
		if unix.SchedGetaffinity(id, &cpus) == nil && cpus.Count() == 1 && cpus.IsSet(cpu) {
			bound++
		}
	}
	return bound
}

func TestWrongPinIsAnError(t *testing.T) {
	for cpus, want := range map[string]string{"0,1": "names 2 CPUs", "60000": "CPU 60000"} {
		var out strings.Builder
		err := run(t.Context(), []string{"--hal", "loopback:pin", "--addr", "10.0.0.1/24", "--pin", cpus}, &out)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("--pin %s: got %v, want %q", cpus, err, want)
		}
		if out.Len() > 0 {
			t.Errorf("--pin %s has printed %q", cpus, &out)
		}
	}
}
