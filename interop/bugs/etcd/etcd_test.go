// Package etcd finds a bug of etcd 3.5.5: a member that crashes during a defragmentation applies some entries of its
// log twice, so its revision differs from that of the other members.
package etcd

import (
	"context"
	"fmt"
	"log"
	"net/url"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/sim"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/wal"
	"go.uber.org/zap"
)

func init() { wal.SegmentSizeBytes = 1 << 20 } // a simulated disk stores the 64 MB that etcd would preallocate

func node() {
	at := func(host string) []url.URL { return []url.URL{{Scheme: "http", Host: host}} }
	c := embed.NewConfig()
	c.Name, _ = os.Hostname()
	c.Dir, c.InitialCluster = "/data", "e1=http://e1:2380,e2=http://e2:2380,e3=http://e3:2380"
	c.LPUrls, c.APUrls = at("0.0.0.0:2380"), at(c.Name+":2380")
	c.LCUrls, c.ACUrls = at("0.0.0.0:2379"), at(c.Name+":2379")
	if _, err := embed.StartEtcd(c); err != nil {
		log.Fatal(err)
	}
}

// A member loses power at a random call on its disk, while it is asked to defragment its database.
func TestMembersAgreeOnTheRevision(t *testing.T) {
	sim.Test(t, func(w *sim.World) {
		nodes := w.Hosts("e", 3, sim.HostConfig{Program: sim.Main(node)})
		time.Sleep(5 * time.Second)
		w.Host("client").Do(func() {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
			defer cancel()
			c, _ := clientv3.New(clientv3.Config{Endpoints: []string{"e2:2379"}, Logger: zap.NewNop()})
			defer c.Close()
			for i := range 10 {
				if _, err := c.Put(ctx, "key", fmt.Sprint(i)); err != nil {
					w.T.Fatal(err)
				}
			}

			var calls atomic.Int64
			last := 1 + w.Rand("crash").Int64N(50)
			nodes[0].Disk().SetFault(func(_, _ string) error {
				if calls.Add(1) == last {
					return sim.ErrCrash
				}
				return nil
			})
			short, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			_, err := c.Defragment(short, "e1:2379")
			w.Sometimes(err != nil, "the crash interrupts the defragmentation")
			nodes[0].Disk().SetFault(nil)
			nodes[0].Restart()
			time.Sleep(15 * time.Second)

			var revisions []int64
			for _, n := range nodes {
				status, err := c.Status(ctx, n.Name()+":2379")
				if err != nil {
					w.T.Fatal(err)
				}
				revisions = append(revisions, status.Header.Revision)
			}
			if revisions[0] != revisions[1] || revisions[1] != revisions[2] {
				w.T.Errorf("after the same writes, the members have different revisions: %v", revisions)
			}
		})
	})
}
