//go:build rdma && cgo && linux

package verbs

/*
#include <endian.h>
#include <rdma/rdma_cma.h>

static int create_qp(struct rdma_cm_id *id, struct ibv_pd *pd, struct ibv_cq *cq, int sends, int receives) {
	struct ibv_qp_init_attr a = {.send_cq = cq, .recv_cq = cq, .qp_type = IBV_QPT_RC, .sq_sig_all = 1,
		.cap = {.max_send_wr = sends, .max_recv_wr = receives, .max_send_sge = 1, .max_recv_sge = 1}};
	return rdma_create_qp(id, pd, &a);
}

static struct ibv_mr *reg_mr(struct ibv_pd *pd, void *p, size_t n, int access) { return ibv_reg_mr(pd, p, n, access); }

static int post_receives(struct ibv_qp *qp, uint64_t id, int n) {
	struct ibv_recv_wr wr = {.wr_id = id}, *bad;
	int err = 0;
	while (n-- && !err) err = ibv_post_recv(qp, &wr, &bad);
	return err;
}

static int post_write(struct ibv_qp *qp, uint64_t id, _Bool silent, uint32_t message,
		uint64_t from, uint32_t n, uint32_t lkey, uint64_t to, uint32_t rkey) {
	struct ibv_sge sge = {from, n, lkey};
	struct ibv_send_wr wr = {.wr_id = id, .sg_list = &sge, .num_sge = n > 0, .imm_data = htobe32(message),
		.opcode = silent ? IBV_WR_RDMA_WRITE : IBV_WR_RDMA_WRITE_WITH_IMM, .wr.rdma = {to, rkey}}, *bad;
	return ibv_post_send(qp, &wr, &bad);
}
*/
import "C"

import (
	"errors"
	"fmt"
	"runtime"
	"syscall"

	"github.com/ringtail-net/ringtail/rdma/internal/rsocket"
)

// ErrLockedMemory is wrapped, beside ENOMEM, by the error of a call that could not pin memory.
var ErrLockedMemory = errors.New("the limit of locked memory is full")

func pinFailure(err error) error {
	if err != syscall.ENOMEM && err != syscall.EPERM { // EPERM: the limit is 0
		return failure(err)
	}
	return fmt.Errorf("%w (raise ulimit -l, grant CAP_IPC_LOCK, or use smaller buffers): %w", ErrLockedMemory, syscall.ENOMEM)
}

// A Pair is a queue pair with its rings. It has a protection domain of its own, so no key of another connection is valid
// on it.
type Pair struct {
	In, Out rsocket.Memory // the peer can write In, and nothing else

	id      ID
	number  uint64
	pd      *C.struct_ibv_pd
	mapped  []byte
	regions []*Region
}

// OpenPair gives id a pair with rings of in and out bytes, and posts its receives. Its completions have that number.
func OpenPair(id ID, q *Queue, number uint64, in, out int) (*Pair, error) {
	if id.c.verbs.device.transport_type != C.IBV_TRANSPORT_IB {
		return nil, fmt.Errorf("the device is neither RoCE nor InfiniBand: %w", syscall.EOPNOTSUPP)
	}
	p := &Pair{id: id, number: number}
	if err := p.open(q, in+rsocket.Extra, out+rsocket.Extra); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

func (p *Pair) open(q *Queue, in, out int) (err error) {
	if p.pd, err = C.ibv_alloc_pd(p.id.c.verbs); p.pd == nil {
		return failure(err)
	}
	// New pages are zero, so a peer that claims to have written them finds nothing of another connection in an echo.
	if p.mapped, err = syscall.Mmap(-1, 0, in+out, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE); err != nil {
		return err
	}
	for i, b := range [][]byte{p.mapped[:in], p.mapped[in:]} {
		r, err := p.register(b, i == 0)
		if err != nil {
			return err
		}
		p.regions = append(p.regions, r)
	}
	p.In, p.Out = p.regions[0].Memory, p.regions[1].Memory
	if r, err := C.create_qp(p.id.c, p.pd, q.cq, rsocket.SendDepth, rsocket.ReceiveDepth); r != 0 {
		return pinFailure(err)
	}
	return p.PostReceives(rsocket.ReceiveDepth)
}

func errno(result C.int) error {
	if result == 0 {
		return nil
	}
	return syscall.Errno(result)
}

// PostReceives makes room for n more messages. It must not follow Stop.
func (p *Pair) PostReceives(n int) error {
	return errno(C.post_receives(p.id.c.qp, C.uint64_t(p.number<<1|1), C.int(n)))
}

// Post starts a work. It must not follow Stop.
func (p *Pair) Post(w rsocket.Work) error {
	return errno(C.post_write(p.id.c.qp, C.uint64_t(p.number<<1), C._Bool(w.Silent), C.uint32_t(w.Message),
		C.uint64_t(w.From.Addr), C.uint32_t(w.From.Len), C.uint32_t(w.From.Key), C.uint64_t(w.To.Addr), C.uint32_t(w.To.Key)))
}

// Stop destroys the queue pair: from now on the device touches no memory for it. The rings can still be read.
func (p *Pair) Stop() {
	if c := p.id.c; c.qp != nil {
		C.ibv_destroy_qp(c.qp)
		c.qp = nil
	}
}

// Close stops the pair and frees its rings.
func (p *Pair) Close() {
	p.Stop()
	for _, r := range p.regions {
		r.Close()
	}
	if p.pd != nil {
		C.ibv_dealloc_pd(p.pd)
	}
	if p.mapped != nil {
		syscall.Munmap(p.mapped)
	}
}

// A Region is memory that is registered for one pair.
type Region struct {
	rsocket.Memory
	mr  *C.struct_ibv_mr
	pin runtime.Pinner // Go would give the pages of collected memory back, and the device would keep the old ones
}

// Register lets works read b, which must stay mapped until Close of the region. The peer gets no access.
func (p *Pair) Register(b []byte) (*Region, error) { return p.register(b, false) }

func (p *Pair) register(b []byte, forPeer bool) (r *Region, err error) {
	access := C.int(C.IBV_ACCESS_LOCAL_WRITE) // without it a kernel may pin a shared page, which the next write replaces
	if forPeer {
		access |= C.IBV_ACCESS_REMOTE_WRITE
	}
	r = new(Region)
	r.pin.Pin(&b[0])
	if r.mr, err = C.reg_mr(p.pd, start(b), C.size_t(len(b)), access); r.mr == nil {
		r.pin.Unpin()
		return nil, pinFailure(err)
	}
	r.Memory = rsocket.Memory{Bytes: b, Addr: address(b), Key: uint32(r.mr.lkey)}
	if forPeer {
		r.Key = uint32(r.mr.rkey)
	}
	return r, nil
}

// Place returns the place of b, which is a part of the region.
func (r *Region) Place(b []byte) rsocket.Place {
	return rsocket.Place{Addr: address(b), Key: r.Key, Len: uint32(len(b))}
}

// Close ends the registration. No pending work reads the region.
func (r *Region) Close() {
	C.ibv_dereg_mr(r.mr)
	r.pin.Unpin()
}
