package gateway

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	dns "golang.org/x/net/dns/dnsmessage"
)

// askServers sends the question of a query to the machine's name servers, for a name in wire format. It uses the
// guest's transport, so a guest that gets a truncated reply asks again by TCP, as it would ask the server itself.
func (c *resolverConfig) askServers(ctx context.Context, q *Query, name []byte) response {
	var reply []byte
	var err error
	for attempt := 0; attempt < c.attempts && reply == nil; attempt++ {
		reply, err = c.askEach(ctx, q, name)
	}
	if reply == nil {
		timeout, _ := errors.AsType[net.Error](err)
		return q.respond(nil, &net.DNSError{Err: err.Error(), UnwrapErr: err, Name: q.Name, IsTimeout: timeout != nil && timeout.Timeout(), IsTemporary: true})
	}
	if !c.trustAD {
		reply[3] &^= flagAD // as the C library does: the path to the server may not be secure
	}
	return q.relay(reply, name)
}

// nextServerDelay is how long a name server may be silent before the next one is asked too. A guest
// usually gives up after 5 s, and by then all of the maxServers have been asked.
const nextServerDelay = 2 * time.Second

// askEach asks the name servers in their order, and returns the first reply that is an answer or
// NXDOMAIN. Failing that it returns another reply, or else nil and the last error. A server that
// overtakes a silent one moves to the front of c.servers, for the further names of a search list.
func (c *resolverConfig) askEach(ctx context.Context, q *Query, name []byte) (reply []byte, err error) {
	type result struct {
		server int // an index of c.servers
		reply  []byte
		err    error
	}
	results := make(chan result, len(c.servers))
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	err = errors.New("the machine has no DNS server")
	for asked, finished := 0, 0; finished < len(c.servers); {
		var askNext <-chan time.Time
		if asked < len(c.servers) {
			server, address := asked, c.servers[asked]
			running.Go(func() {
				reply, err := c.exchange(ctx, address, q, name)
				results <- result{server, reply, err}
			})
			asked++
			askNext = time.After(nextServerDelay)
		}
		select {
		case <-askNext:
		case r := <-results:
			finished++
			switch {
			case r.err != nil:
				err = r.err
			case codeOf(r.reply) != dns.RCodeSuccess && codeOf(r.reply) != dns.RCodeNameError:
				reply = r.reply
			default:
				if finished < asked {
					c.servers[0], c.servers[r.server] = c.servers[r.server], c.servers[0]
				}
				return r.reply, nil
			}
		}
	}
	return reply, err
}

// Flags in the third and the fourth byte of a message (RFC 1035, section 4.1.1; RFC 4035, section 3.2).
const (
	flagQR, flagTC, flagRD = 0x80, 0x02, 0x01
	flagAD, flagCD         = 0x20, 0x10
)

func codeOf(message []byte) dns.RCode { return dns.RCode(message[3] & 0xf) }

// upstream returns the query for a name server, with a random ID. It is a new message, because other bytes of the guest
// could carry data out.
func (q *Query) upstream(name []byte) []byte {
	m := []byte{2: flagRD, 5: 1, headerLen - 1: 0} // one question
	rand.Read(m[:2])
	if q.header.AuthenticData {
		m[3] |= flagAD
	}
	if q.header.CheckingDisabled {
		m[3] |= flagCD
	}
	m, _ = binary.Append(append(m, name...), binary.BigEndian, []uint16{uint16(q.question.Type), uint16(dns.ClassINET)})
	if q.opt.Type == dns.TypeOPT {
		const dnssecOK = 0x8000
		m[headerLen-1] = 1 // one additional record, whose name is the root
		size := min(q.maxReply(), maxEDNSReply)
		m, _ = binary.Append(append(m, 0), binary.BigEndian, []uint16{uint16(dns.TypeOPT), uint16(size), 0, uint16(q.opt.TTL & dnssecOK), 0})
	}
	return m
}

// exchange sends one query to one server from a new socket, and returns its reply.
func (c *resolverConfig) exchange(ctx context.Context, server string, q *Query, name []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	query := q.upstream(name)
	network, sent, receive := "tcp", withLength(query), readWithLength
	if q.udp && !c.useTCP {
		network, sent, receive = "udp", query, readDatagram
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, server)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })()
	if _, err := conn.Write(sent); err != nil {
		return nil, err
	}
	for {
		if reply, err := receive(conn); err != nil || answers(reply, query, len(name)) {
			return reply, err
		}
	}
}

// answers reports whether a message is a reply with the ID and the question of a query (RFC 5452, section 9.1).
func answers(reply, query []byte, nameLen int) bool {
	nameEnd := headerLen + nameLen
	return len(reply) >= nameEnd+4 && reply[2]&flagQR != 0 && bytes.Equal(reply[:2], query[:2]) && bytes.Equal(reply[4:6], query[4:6]) &&
		bytes.Equal(lowerASCII(reply[headerLen:nameEnd]), query[headerLen:nameEnd]) && bytes.Equal(reply[nameEnd:][:4], query[nameEnd:][:4])
}

// readDatagram returns the next datagram. It marks a datagram as truncated if it is longer than any query allows.
func readDatagram(r io.Reader) ([]byte, error) {
	b := make([]byte, maxEDNSReply+1)
	n, err := r.Read(b)
	if n == len(b) {
		b[2] |= flagTC
	}
	return b[:n], err
}

// withLength returns a message as it is sent by TCP (RFC 1035, section 4.2.2).
func withLength(message []byte) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(message))), message...)
}

// readWithLength returns the next message of a TCP connection.
func readWithLength(r io.Reader) ([]byte, error) {
	var size uint16
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	b := make([]byte, size)
	_, err := io.ReadFull(r, b)
	return b, err
}

// relay returns the response for a server's reply about a name in wire format. The guest gets the reply unchanged if
// possible, which keeps the records that package dnsmessage cannot parse.
func (q *Query) relay(reply, name []byte) response {
	r := response{code: codeOf(reply), truncated: reply[2]&flagTC != 0}
	switch r.code {
	case dns.RCodeSuccess:
	case dns.RCodeNameError:
		r.err = &net.DNSError{Err: "no such host", Name: q.Name, IsNotFound: true}
	default:
		r.err = &net.DNSError{Err: "the DNS server failed with " + r.code.String(), Name: q.Name, IsTemporary: true}
	}
	masked, _ := maskDots(reply)
	var p dns.Parser
	p.Start(masked) // answers has checked the header and the question
	asked, _ := p.Question()
	p.SkipAllQuestions()
	record, err := p.Answer()
	for ; err == nil; record, err = p.Answer() {
		if bytes.EqualFold(record.Header.Name.Data[:record.Header.Name.Length], asked.Name.Data[:asked.Name.Length]) {
			record.Header.Name = q.question.Name
		}
		if !q.hides(record.Header.Type) {
			r.add(record)
		}
	}
	completed := !slices.Equal(name, lowerASCII(q.sent))
	if !completed && !q.hides(q.question.Type) && !(q.hidesHTTPS && q.question.Type == dns.TypeALL) {
		r.relayed = reply
	}
	if err != dns.ErrSectionDone { // records are missing, which matters if the reply is made from them
		if r.relayed == nil && !r.truncated {
			return q.respond(nil, &net.DNSError{Err: err.Error(), Name: q.Name})
		}
		r.truncated = true
	}
	return r
}

// hides reports whether the guest gets no records of a type. HTTPS and SVCB records (RFC 9460) bring encrypted
// ClientHellos, which hide the server's name from Gateway.Dial.
func (q *Query) hides(t dns.Type) bool {
	return q.hidesHTTPS && (t == dns.TypeHTTPS || t == dns.TypeSVCB)
}
