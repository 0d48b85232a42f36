// Package place binds the processes of the benchmark to CPUs, and measures their
// CPU time and the kernel's memory. There is a control group for the server, one for the client, and one for the
// processes that keep the CPUs awake.
//
//	g, err := place.NewGroups("rt123")
//	g.Put(place.Server, pid)
//	u, err := g.Usage() // u.Server, u.Client, u.Others: times since the boot
//
// It needs Linux, root, and control groups of version 1 (cpuacct) or 2.
//
// Note: on a virtual cable the sender's system call does the receiver's work, and
// the kernel charges it to the sender. So only the sum of both ends
// can be compared.
package place

// The CPUs of the two ends. On a common one a slow server could not be told from a slow client.
const (
	ServerCPU = "0"
	ClientCPU = "1"
	BothCPUs  = ServerCPU + "," + ClientCPU

	ServerMask = 1 << 0 // the same CPUs as bit masks
	ClientMask = 1 << 1
)

// Command returns the words that run a command bound to CPUs, in a network namespace, given
// as a path. The process that they start becomes the command, so its id is that of the command.
func Command(cpus, netns string, words ...string) []string {
	return append([]string{"nsenter", "--net=" + netns, "--", "taskset", "-c", cpus}, words...)
}
