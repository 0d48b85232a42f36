// Package shop is a program that keeps its state in package variables of all kinds.
package shop

import (
	"archive/zip"
	"database/sql"
	"database/sql/driver"
	_ "embed"
	"errors"
	"expvar"
	"flag"
	"fmt"
	"net/http"
	_ "net/http/pprof"
	"net/url"
	"os"
	"runtime"
	"runtime/pprof"
	"sync"
	_ "unsafe"

	"github.com/ringtail-net/ringtail/internal/tests/overlay/testdata/ledger"
)

// These change with each order.
var (
	mu       sync.Mutex
	Seen     = map[string]int{}
	limits   = &struct{ list []int }{[]int{0}} // static data without a name
	counts   [4]int
	_        [len(counts)]int
	orders   = expvar.NewInt("orders")
	wake     = make(chan struct{})
	add      = func() int { closures++; return closures }
	closures int
	receipt  = "#"
	absent   *struct{ array [2]int }
)

//go:linkname entries github.com/ringtail-net/ringtail/internal/tests/overlay/testdata/ledger.Entries
var entries int

// These are set before the first order.
var (
	Addr         = flag.String("addr", ":80", "")
	ErrSoldOut   = errors.New("sold out")
	first, inits = second + 1, 0 // the order is not that of the declarations
	second, _    = fmt.Sscan("1", new(int))
	_            = pprof.NewProfile("orders")
	Version      string // for -ldflags=-X
	table        [1]byte

	//go:embed banner.txt
	banner string
)

// A test configures these.
var (
	Size    = 64
	Options = &struct{ Retries int }{3}
	Name    = func() string { return "shop" }
	level   int
)

// SetLevel is a setter.
func SetLevel(n int) { level = n }

// Settings describes what a test can configure.
func Settings() string { return fmt.Sprint(Size, Options.Retries, level, " ", Name()) }

// Driver is a driver of database/sql.
type Driver struct{ driver.Driver }

func init() {
	inits++
	sql.Register("shop", Driver{})
	zip.RegisterDecompressor(99, nil)
	runtime.GOMAXPROCS(runtime.NumCPU())
}

// This is how golang.org/x/net/trace registers its handlers.
func init() {
	if _, pattern := http.DefaultServeMux.Handler(&http.Request{URL: &url.URL{Path: "/shop"}}); pattern == "/shop" {
		panic("/shop is already registered")
	}
	http.Handle("/shop", http.NotFoundHandler())
}

func init() {
	if name, _ := os.Hostname(); name == "broken" {
		panic("no such file")
	}
	go func() { <-wake }()
}

// Constants describes the variables that never change.
func Constants() string { return fmt.Sprint(first, inits, table[0], " ", banner) }

// Order calls during while it holds a mutex. It returns the number of orders according to each variable.
func Order(during func()) [7]int {
	mu.Lock()
	defer mu.Unlock()
	Seen["order"]++
	limits.list[0]++
	for i := range absent.array {
		counts[0] += i
	}
	orders.Add(1)
	ledger.Entries++
	receipt += "1"
	during()
	return [...]int{Seen["order"], limits.list[0], counts[0], int(orders.Value()), add(), len(receipt) - 1, entries}
}

// Wake returns when the goroutine that init has started has received a message.
func Wake() { wake <- struct{}{} }
