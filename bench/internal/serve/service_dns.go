package serve

import "github.com/miekg/dns"

// serveDNS answers every query with one A record, by miekg/dns over UDP.
func serveDNS(f NetAPI, _ string) error {
	record, err := dns.NewRR("www.sample.test. 60 IN A 192.0.2.1")
	if err != nil {
		return err
	}
	pc, err := f.ListenPacket(DNSPort)
	if err != nil {
		return err
	}
	server := &dns.Server{PacketConn: pc, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		m := new(dns.Msg).SetReply(query)
		m.Authoritative, m.Answer = true, []dns.RR{record}
		w.WriteMsg(m) // the client reports a lost response
	})}
	go server.ActivateAndServe()
	return nil
}
