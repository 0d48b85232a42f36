package sequences

import (
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // the heap is small, and most of it is garbage
	goleak.VerifyTestMain(m)
}

func TestSequences(t *testing.T) {
	seeds := testenv.Size(len(modes), testenv.FullSize(100, 600), 20_000)
	if testenv.Race {
		seeds = min(seeds, 100)
	}
	for seed := range seeds {
		t.Run(strconv.Itoa(seed), func(t *testing.T) { play(t, script(seed, 300)) })
	}
}

// FuzzSequences starts from short sequences, because the fuzzer needs many runs.
func FuzzSequences(f *testing.F) {
	for seed := range modes {
		f.Add(script(seed, 40))
	}
	f.Fuzz(func(t *testing.T, script []byte) {
		if len(script) >= choicesPerStep {
			play(t, script[:min(len(script), 300*choicesPerStep)])
		}
	})
}

// script returns the choices for a host and for so many steps. The seeds take the modes in turn.
func script(seed, steps int) []byte {
	b := randomBytes(seed, (1+steps)*choicesPerStep)
	b[0] = byte(seed % len(modes))
	return b
}

func randomBytes(seed, n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte(join(u32(uint32(seed)), zeros(28)))).Read(b)
	return b
}

// play plays a script. Its first choices select the host, and a step that the sequence favours.
func play(t *testing.T, script []byte) {
	d := newDice(script)
	m := pick(d, modes...)
	favorite := pick(d, steps...)
	t.Log("mode", m.name)
	inWorld(t, m, d, stack.Limits{}, func(w *world) {
		for choices := range slices.Chunk(script[choicesPerStep:], choicesPerStep) {
			if len(choices) == choicesPerStep {
				d := newDice(choices)
				mostly(d, pick(d, steps...), favorite)(w, d)
				w.settle()
			}
		}
	})
}
