package afxdp

import (
	"github.com/cilium/ebpf/asm"

	"github.com/ringtail-net/ringtail/hal"
)

// xdpPass is XDP_PASS: the frame goes on to the kernel's stack.
const xdpPass = 2

// xdpHook is the hook of an XDP program. The frame is in the memory of the interface's driver
// and is read there. The kernel's verifier allows only reads of bytes that were compared with
// the end of the frame before.
type xdpHook struct{}

func (d xdpHook) begin(c *assembler) {
	c.emit(asm.Mov.Reg(asm.R6, asm.R1))
	c.clear(atTag, 8)
	d.loadBounds(c)
}

// loadBounds loads the start and the end of the frame.
func (xdpHook) loadBounds(c *assembler) {
	c.emit(
		asm.LoadMem(asm.R7, asm.R6, 0, asm.Word), // xdp_md.data
		asm.LoadMem(asm.R8, asm.R6, 4, asm.Word), // xdp_md.data_end
	)
}

// removeTag removes a priority tag from the frame and keeps it on the stack. restoreTag puts it
// back if the frame is for the kernel or for both.
func (d xdpHook) removeTag(c *assembler) bool {
	c.need(hal.EthernetHeaderLen + tagLen)
	c.half(asm.R2, 14)
	c.emit(
		asm.Mov.Reg(asm.R1, asm.R2),
		asm.And.Imm(asm.R1, be16(vlanID)),
		asm.JNE.Imm(asm.R1, 0, labelKernel),
		asm.Or.Imm(asm.R2, 1<<16), // not 0, whatever the priority is
		save(atOldTag, asm.R2),
	)
	d.moveStart(c, tagLen, hal.EthernetHeaderLen, labelKernel)
	c.emit(
		restore(asm.R1, atOldTag),
		save(atTag, asm.R1),
	)
	c.half(asm.R1, 12)
	return true
}

// restoreTag undoes removeTag. The verifiers of older kernels do not deduce that atTag is 0
// without a tag. So they also check this code for the case that removeTag has not run, and
// nothing here may depend on what removeTag has done.
func (d xdpHook) restoreTag(c *assembler) {
	c.emit(
		restore(asm.R1, atTag),
		asm.JEq.Imm(asm.R1, 0, "pass"),
	)
	d.loadBounds(c)
	d.checkBounds(c, hal.EthernetHeaderLen, "pass")
	d.moveStart(c, -tagLen, hal.EthernetHeaderLen+tagLen, "pass")
	c.emit(
		asm.StoreImm(asm.R7, 12, int64(be16(typeVLAN)), asm.Half),
		restore(asm.R1, atTag),
		asm.StoreMem(asm.R7, 14, asm.R1, asm.Half),
	)
}

// moveStart moves the start of the frame by n bytes, and its MAC addresses with it. Then it
// makes the first bytes readable; header is their number. If the frame cannot be moved or is too
// short, the program jumps to the label failed.
func (d xdpHook) moveStart(c *assembler, n, header int32, failed string) {
	for i := int16(0); i < 12; i += 4 {
		c.word(asm.R1, i)
		c.emit(save(atMACs+2*i, asm.R1))
	}
	c.emit(
		asm.Mov.Reg(asm.R1, asm.R6),
		asm.Mov.Imm(asm.R2, n),
		asm.FnXdpAdjustHead.Call(),
		asm.JNE.Imm(asm.R0, 0, failed),
	)
	d.loadBounds(c)
	d.checkBounds(c, header, failed)
	for i := int16(0); i < 12; i += 4 {
		c.emit(
			restore(asm.R1, atMACs+2*i),
			asm.StoreMem(asm.R7, i, asm.R1, asm.Word),
		)
	}
}

func (d xdpHook) need(c *assembler, n int32) { d.checkBounds(c, n, labelKernel) }

// checkBounds makes the first n bytes readable, or jumps to a label if the frame is shorter.
func (xdpHook) checkBounds(c *assembler, n int32, short string) {
	c.emit(
		asm.Mov.Reg(asm.R1, asm.R7),
		asm.Add.Imm(asm.R1, n),
		asm.JGT.Reg(asm.R1, asm.R8, short),
	)
}

func (xdpHook) loader() asm.BuiltinFunc { return asm.FnXdpLoadBytes }

// end redirects our frames to the socket of the queue in which they arrived. If the queue has
// no socket the frame passes, and the packet socket gives us a copy unless the verdict is forEither.
func (d xdpHook) end(c *assembler) {
	if c.isTarget(labelEither) {
		c.label(labelEither)
	}
	c.label(labelUs)
	c.emit(
		asm.LoadMem(asm.R2, asm.R6, 16, asm.Word), // xdp_md.rx_queue_index
		asm.LoadMapPtr(asm.R1, c.maps.sockets.FD()),
		asm.Mov.Imm(asm.R3, xdpPass),
		asm.FnRedirectMap.Call(),
		asm.Return(),
	)
	if !c.isTarget(labelKernel) {
		return // filter=all: no frame passes by verdict
	}
	c.label(labelBoth)
	c.label(labelKernel)
	d.restoreTag(c)
	c.label("pass")
	c.emit(asm.Mov.Imm(asm.R0, xdpPass), asm.Return())
}

// socketHook is the hook of the packet socket's filter. The frame is in a buffer of the kernel,
// perhaps in fragments, and is copied to be read. The kernel has removed a VLAN tag already.
type socketHook struct{}

func (socketHook) begin(c *assembler) {
	c.emit(
		asm.Mov.Reg(asm.R6, asm.R1),
		asm.LoadMem(asm.R1, asm.R6, 20, asm.Word), // __sk_buff.vlan_present
		asm.JEq.Imm(asm.R1, 0, "no-vlan"),
		// Only a present tag makes vlan_tci valid: a VLAN interface removes its tag, and before
		// Linux 6.2 the number stays.
		asm.LoadMem(asm.R1, asm.R6, 24, asm.Word), // __sk_buff.vlan_tci
		asm.And.Imm(asm.R1, vlanID),
		asm.JNE.Imm(asm.R1, 0, labelKernel),
	)
	c.label("no-vlan")
}

func (socketHook) removeTag(*assembler) bool { return false }

func (socketHook) need(c *assembler, n int32) { c.copyToStack(asm.Mov.Imm(asm.R2, 0), n) }

func (socketHook) loader() asm.BuiltinFunc { return asm.FnSkbLoadBytes }

// end copies the frames for both. A frame for us alone gets here only if its queue has no
// socket; it is copied too.
func (socketHook) end(c *assembler) {
	c.label(labelUs)
	c.emit(asm.Ja.Label(labelBoth))
	c.label(labelBoth)
	c.emit(asm.Mov.Imm(asm.R0, -1), asm.Return()) // the whole frame
	if c.isTarget(labelEither) {
		c.label(labelEither)
	}
	c.label(labelKernel)
	c.emit(asm.Mov.Imm(asm.R0, 0), asm.Return())
}
