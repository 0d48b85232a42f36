package ilist

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// Several walks are under way while members come and go.
func TestWalksSurviveChanges(t *testing.T) {
	type member struct{ at Node[member] }
	var (
		r       List[member]
		members []*member
		walks   [3]*Cursor[member]
		ahead   [3][]*member // what each walk has still to visit
	)
	dice := rand.New(rand.NewPCG(1, 2))
	for step := range 5000 {
		switch k, action := dice.IntN(len(walks)), dice.IntN(8); {
		case action == 0 && len(members) < 20:
			m := new(member)
			r.Add(&m.at, m)
			r.Add(&m.at, m)
			members = append(members, m)
		case action == 1 && len(members) > 0:
			m := members[dice.IntN(len(members))]
			r.Remove(&m.at)
			r.Remove(&m.at)
			for _, list := range []*[]*member{&members, &ahead[0], &ahead[1], &ahead[2]} {
				*list = slices.DeleteFunc(*list, func(o *member) bool { return o == m })
			}
		case walks[k] == nil:
			walks[k], ahead[k] = r.Walk(), slices.Clone(members)
		default:
			switch m := walks[k].Next(); {
			case m == nil && len(ahead[k]) == 0:
				walks[k] = nil
			case len(ahead[k]) > 0 && m == ahead[k][0]:
				ahead[k] = ahead[k][1:]
			default:
				t.Fatalf("step %d: the walk has reached %p, and has %v ahead", step, m, ahead[k])
			}
		}
		if r.n != len(members) || !slices.Equal(slices.Collect(r.All()), members) {
			t.Fatalf("step %d: the list counts %d members, want %d", step, r.n, len(members))
		}
	}
}
