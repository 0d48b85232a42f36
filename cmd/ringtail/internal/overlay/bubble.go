package overlay

import _ "embed"

var (
	//go:embed added/runtime_bubble.go.txt
	addedRuntimeBubble []byte
	//go:embed added/testing_bubble.go.txt
	addedTestingBubble []byte
)

// outerChannel changes a function that checks the bubble of a channel.
var outerChannel = reads("bubble", "ringtailUnlessSuspended($0.bubble)")

// refuseSocket begins the functions through which packages net and unix open sockets.
const refuseSocket = `if $1 == SYS_SOCKET { ringtail.RingtailRefuseIfNested("it opens a socket in a synctest bubble") }`

// bubbles applies determinism to each call of synctest.Test. It works on every system. Its places
// must come after those of determinism, which may switch goroutines, and before those of network.
var bubbles = part{
	whole: true,
	added: map[string][]byte{"testing/ringtail_bubble.go": addedTestingBubble},
	features: []feature{{"synctest.Test", []place{
		{"testing/testing.go", "MainStart", first("ringtailDefineFlags()")},
		{"testing/testing.go", "T", addField("ringtailBubbles atomic.Int64")},
		{"testing/synctest/synctest.go", "Test", first("ringtailTest := $1")},
		{"testing/synctest/synctest.go", "Test", calls("Run", "new(testing.M).RingtailRun(ringtailTest, $1)")},

		// The bubble knows which mutexes its members use. A writer locks the field w of an RWMutex.
		{"sync/mutex.go", "Mutex.Lock", first("ringtail.RingtailLocks($0)")},
		{"sync/mutex.go", "Mutex.TryLock", first("ringtailMutex := $0")},
		{"sync/mutex.go", "Mutex.TryLock", calls("TryLock", "ringtail.RingtailTried(ringtailMutex, $0())")},
		{"sync/mutex.go", "Mutex.Unlock", first("ringtail.RingtailUnlocks($0)")},
		{"sync/rwmutex.go", "RWMutex.RLock", first("ringtail.RingtailLocks(&$0.w)")},
		{"sync/rwmutex.go", "RWMutex.TryRLock", first("ringtailMutex := &$0.w")},
		{"sync/rwmutex.go", "RWMutex.TryRLock", calls("CompareAndSwap", "ringtail.RingtailTried(ringtailMutex, $0($1, $2))")},
		{"sync/rwmutex.go", "RWMutex.RUnlock", first("ringtail.RingtailUnlocks(&$0.w)")},

		// Under -sim.all the rest of the test is in a world, which is suspended during the bubble.
		{"runtime/chan.go", "chansend", outerChannel},
		{"runtime/chan.go", "chanrecv", outerChannel},
		{"runtime/chan.go", "closechan", outerChannel},
		{"runtime/chan.go", "send", outerChannel},
		{"runtime/chan.go", "recv", outerChannel},
		{"runtime/select.go", "selectgo", outerChannel},
		{"syscall/syscall_linux.go", "Syscall", first(refuseSocket)},
		{"syscall/syscall_linux.go", "RawSyscall", first(refuseSocket)},
		{"syscall/exec_unix.go", "forkExec", first(`ringtail.RingtailRefuseIfNested("it starts the program " + $1)`)},
	}}},
}
