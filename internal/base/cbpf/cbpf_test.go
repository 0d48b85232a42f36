package cbpf

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"golang.org/x/net/bpf"
)

// load returns an independent interpreter for a program.
func load(t *testing.T, p Program) *bpf.VM {
	t.Helper()
	var instructions []bpf.Instruction
	for _, i := range p {
		instructions = append(instructions, bpf.RawInstruction{Op: i.Code, Jt: i.Jt, Jf: i.Jf, K: i.K}.Disassemble())
	}
	vm, err := bpf.NewVM(instructions)
	if err != nil {
		t.Fatal(err)
	}
	return vm
}

func TestSets(t *testing.T) {
	const limit, inFirst, inNeither, onlyInSecond = 2000, 1, 2, 3
	random := rand.New(rand.NewPCG(1, 2))
	for _, size := range []int{0, 1, 31, 32, 33, 600} {
		var first, second []uint32
		for range size {
			first = append(first, random.Uint32N(limit))
			second = append(second, random.Uint32N(limit))
		}
		var p Program
		p.Add(LoadWord, 0)
		p.ReturnIfIn(first, inFirst)
		p.ReturnUnlessIn(second, inNeither)
		p.Add(Return, onlyInSecond)
		vm := load(t, p)
		for value := range uint32(limit) {
			want := inNeither
			if slices.Contains(first, value) {
				want = inFirst
			} else if slices.Contains(second, value) {
				want = onlyInSecond
			}
			if got, err := vm.Run(binary.BigEndian.AppendUint32(nil, value)); got != want || err != nil {
				t.Fatalf("sets of %d values: %d gives %d, %v; want %d", size, value, got, err, want)
			}
		}
	}
}

func TestLongBranchPanics(t *testing.T) {
	var p Program
	branch := p.Branch(IfEqual, 0)
	for range 255 {
		p.Add(SetA, 0)
	}
	defer func() {
		if recover() == nil {
			t.Error("the branch has got a wrong target")
		}
	}()
	p.Land(branch)
}
