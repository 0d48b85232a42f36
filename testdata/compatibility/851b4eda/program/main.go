// Command program uses --kernel, api.ReusePort, and the timers and user data of the queue API, as programs
// did at commit 851b4eda. It is never edited. It runs with the flags of arguments.txt, and prints output.txt.
//
// It needs a network namespace whose interface rt0 has the addresses 10.77.0.2/24 and fd77::2/64.
// The variable PEER names the file of a second namespace, which has 10.77.0.1 and fd77::1 on that link.
//
// Its output is the same whether the host or the kernel carries the connections that --kernel does not name.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

// The variable roleVariable makes this program a "client" or a "successor" of the first process.
const roleVariable = "ROLE"

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func main() {
	time.AfterFunc(2*time.Minute, func() { log.Fatal("the program hangs") })
	if os.Getenv(roleVariable) == "client" {
		ask(os.Args[1])
		return
	}

	var cfg ringtail.Config
	cfg.RegisterAllFlags("", flag.CommandLine)
	flag.Parse()
	host := must(ringtail.Open(cfg))
	check(host.Ready(context.Background()))
	if os.Getenv(roleVariable) == "successor" {
		runSuccessor(host)
	} else {
		keepOnKernel(host)
		restart(host)
		useTimers(host.LibOS())
		serveQueue(host.LibOS())
	}
	check(host.Close())
}

// keepOnKernel serves on the port and in the prefix that --kernel names.
func keepOnKernel(host *ringtail.Host) {
	fmt.Println("--kernel:")
	go serve(must(host.Net().Listen("tcp", ":9090")), "the listed port")
	go serve(must(host.Net().Listen("tcp", "[fd77::2]:82")), "the listed prefix")
	askFromPeer("10.77.0.2:9090")
	askFromPeer("[fd77::2]:82")
	fmt.Println("  the host has left both to the kernel:", host.Stats().TCP.PassiveOpens == 0)
}

func listenShared(host *ringtail.Host) net.Listener {
	config := api.ListenConfig{Net: host.Net(), Options: []api.Option{api.ReusePort(true)}}
	return must(config.Listen(context.Background(), "tcp", ":80"))
}

// restart starts a second process on its port, and then closes its own listener.
func restart(host *ringtail.Host) {
	fmt.Println("ReusePort:")
	ln := listenShared(host)
	go serve(ln, "the first process")
	askFromPeer("10.77.0.2:80")

	successor := exec.Command(must(os.Executable()), os.Args[1:]...)
	successor.Env = append(os.Environ(), roleVariable+"=successor")
	successor.Stderr = os.Stderr
	input, output := must(successor.StdinPipe()), must(successor.StdoutPipe())
	check(successor.Start())
	fmt.Print(must(bufio.NewReader(output).ReadString('\n')))

	check(ln.Close())
	askFromPeer("10.77.0.2:80")
	check(input.Close())
	check(successor.Wait())
}

// runSuccessor prints one line when it listens, and serves until its standard input ends.
func runSuccessor(host *ringtail.Host) {
	_, err := host.Net().Listen("tcp", ":80")
	go serve(listenShared(host), "the successor")
	fmt.Println("  without the option, the port is in use:", errors.Is(err, syscall.EADDRINUSE))
	must(io.ReadAll(os.Stdin))
}

func serve(ln net.Listener, greeting string) {
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		io.WriteString(c, greeting)
		c.Close()
	}
}

// askFromPeer runs this program as a client in the second namespace.
func askFromPeer(address string) {
	client := exec.Command("nsenter", "--net="+os.Getenv("PEER"), must(os.Executable()), address)
	client.Env = append(os.Environ(), roleVariable+"=client")
	client.Stderr = os.Stderr
	os.Stdout.Write(must(client.Output()))
}

// ask prints the greeting of a server.
func ask(address string) {
	c := must(net.Dial("tcp", address))
	defer c.Close()
	fmt.Printf("  %s: %s\n", address, must(io.ReadAll(c)))
}
