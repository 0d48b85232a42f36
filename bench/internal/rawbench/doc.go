// Package rawbench measures the rate of frames over a device, and the CPU time of a
// frame, without a stack: the command raw of module bench. It compares a device with a plain loop
// over a packet socket, sendmmsg(2) and recvmmsg(2), on the same cable and in the same run.
//
//	lab, err := rawbench.NewLab(ctx) // two namespaces and a cable
//	defer lab.Close()
//	frame := rawbench.Frame(from, to, 64)
//	r, err := rawbench.Send(ctx, dev, frame, time.Second)
//	fmt.Println(r.PerSecond(), r.CPUPerFrame())
//
// A measurement is one loop in one process, so that the CPU time of the process is that
// of the loop. The command starts itself again for each.
//
// The trap: on a veth the receiver's kernel code runs inside the sender's system call. So the
// figures of a sender include it, for every kind of device. Work that the kernel does in its own
// threads is in no figure.
package rawbench
