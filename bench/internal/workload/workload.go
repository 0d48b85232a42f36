package workload

// A Figure is a quantity that is measured.
type Figure string

// The figures. Except for Rate, less is better.
const (
	Rate      Figure = "rate" // messages, connections or bytes a second
	P50       Figure = "p50"  // latency, in microseconds
	P99       Figure = "p99"
	P999      Figure = "p99.9"
	ServerCPU Figure = "server-cpu" // nanoseconds of the server's process for each unit of Rate
	CPU       Figure = "cpu"        // the same of both ends, with the kernel's threads for them
	Memory    Figure = "memory"     // bytes of the server's process and of the kernel's objects for each connection
	Packets   Figure = "packets"    // that the server sends for each response

	// RequestCPU is ServerCPU plus the time of the client's send call, and of the kernel's threads. On
	// a veth pair that call runs the receive path of the server's kernel, which a NIC would charge to
	// the server.
	RequestCPU Figure = "request-cpu"
)

// A Workload is one kind of load, which is the same for all peers.
type Workload struct {
	Name   string
	Figure Figure // the main one
	Also   Figure // a second one that --against shows; empty: none
	Number int    // of connections, or of messages in flight

	// Service is the name of an ordinary service of package serve or of an example, or [Cache].
	// Without one the server has the echoes.
	Service string

	// Load is 0 for a closed loop. Otherwise requests arrive at random times, and Load is their rate
	// as a share of the control's rate at the workload [Capacity].
	Load float64

	// PerSecond is the rate of an open loop that has no Load.
	PerSecond float64

	// Stretch is how many times longer than other workloads this one warms up and runs; 0 means 1. A p99
	// has to span several garbage collections, and many connections each need several requests.
	Stretch int

	// Procs is the server's GOMAXPROCS; 0 means its number of CPUs.
	Procs int

	Memif   bool // the client is the generator on memif
	RPS     bool // each end runs its kernel's receive path on its own CPU, as it would with a NIC
	Backend bool // the service forwards to the C server
	Bulk    bool // Rate counts bytes
	TwoCPUs bool // the server may use the client's CPU too

	// The client is the generator if there is one, the client in Go if InGo is set, and otherwise
	// the C client.
	generator generator
	InGo      bool
	client    string // the workload's name for the clients in C and Go
	path      string // that the C client requests from a service, or the key in a cache
}
