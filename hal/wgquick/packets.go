package wgquick

import (
	"slices"
	"time"

	wgtun "golang.zx2c4.com/wireguard/tun"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/hal/tun"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// packets is the end of the host's pipe as wireguard-go's [wgtun.Device], with the inner ends of
// both windows.
type packets struct {
	*tun.End
	d *device
}

// Read returns a batch of the host's packets, which wireguard-go sends by one system call.
func (p packets) Read(bufs [][]byte, sizes []int, offset int) (int, error) {
	p.d.out.wait()
	return p.End.Read(bufs, sizes, offset)
}

// Write passes decrypted packets to the host. Each peer has a goroutine that calls it.
func (p packets) Write(bufs [][]byte, offset int) (int, error) {
	p.d.in.beginExit()
	defer p.d.in.endExit(len(bufs))
	return p.End.Write(bufs, offset)
}

func (p packets) MTU() (int, error)          { return int(p.d.mtu.Load()), nil }
func (p packets) Events() <-chan wgtun.Event { return p.d.events }

func (p packets) Close() error {
	close(p.d.events)
	return p.End.Close()
}

// A batch is the state of the current Read.
type batch struct {
	now   time.Time
	limit int // see pathMTU.limit
}

// beginBatch is called by Read once the host has sent a packet.
func (d *device) beginBatch() {
	d.out.gather(func() int { return 1 + len(d.Tx.Full) })
	now := time.Now()
	d.batch = batch{now: now, limit: d.path.limit(now)}
}

// admit is called by Read for each frame of the host, and reports whether wireguard-go gets it.
func (d *device) admit(frame []byte) bool {
	// A host sends these reports when it starts. They would begin a handshake, and after one that
	// fails the next has to wait for 5 s.
	if iphdr.IsListenerReport(frame[hal.EthernetHeaderLen:]) {
		return false
	}
	s := d.sessions.of(frame[hal.EthernetHeaderLen:])
	if s == nil {
		d.noPeer.Add(1)
		d.report(noRoute, frame, 0, iphdr.TCP, iphdr.UDP)
		return false
	}
	// TCP reduces its segments, which makes batches possible again. The packet itself is sent in fragments.
	if limit := d.batch.limit; limit != 0 && len(frame) > hal.EthernetHeaderLen+limit && d.report(tooBig, frame, limit, iphdr.TCP) {
		d.batch.limit = 0 // one message for a batch is enough
	}
	if s.sends(d.batch.now) {
		d.out.enter(1)
	}
	return true
}

// report sends the host an ICMP error about its frame, if that is a unicast packet of one of the protocols and the host has room.
// It reports whether it has sent one.
func (d *device) report(e icmpError, frame []byte, mtu int, protocols ...uint8) bool {
	h, err := offload.Parse(frame)
	if err != nil || h.Fragment || !slices.Contains(protocols, h.Proto) || hal.MAC(frame).IsMulticast() || len(d.Rx.Empty) == 0 {
		return false
	}
	_, err = d.WritePackets([][]byte{e.packet(frame, &h, mtu)}, 0)
	return err == nil
}
