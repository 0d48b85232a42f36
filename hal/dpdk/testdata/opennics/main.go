// Opennics opens all NICs that its arguments name, closes them, and does both again. The lab runs it.
package main

import (
	"fmt"
	"log"
	"os"

	"github.com/ringtail-net/ringtail/hal/dpdk"
)

func main() {
	for range 2 {
		openAll(os.Args[1:])
	}
	fmt.Println("ok")
}

func openAll(names []string) {
	for _, name := range names {
		dev, err := dpdk.Open(dpdk.Config{Name: name})
		if err != nil {
			log.Fatal(err)
		}
		defer dev.Close()
	}
}
