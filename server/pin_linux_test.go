package server_test

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

func TestHandlerRunsOnItsCPU(t *testing.T) {
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		t.Fatal(err)
	}
	cpu := 0
	for !allowed.IsSet(cpu) {
		cpu++
	}
	r := start(t, &server.Server{CPUs: []int{cpu}, Handler: func(c *server.Conn, in []byte) (int, error) {
		var cpus unix.CPUSet
		err := unix.SchedGetaffinity(0, &cpus)
		fmt.Fprintln(c, cpus.Count(), cpus.IsSet(cpu))
		return len(in), err
	}}, ringtail.Config{}, 0)
	c := r.dial("a")
	defer c.Close()
	r.expect(c, "1 true\n")
}
