package stack

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// Several walks are under way while members come and go.
func TestWalksSurviveChanges(t *testing.T) {
	type member struct{ at place[member] }
	var (
		r       roster[member]
		members []*member
		walks   [3]*walk[member]
		ahead   [3][]*member // what each walk has still to visit
	)
	dice := rand.New(rand.NewPCG(1, 2))
	for step := range 5000 {
		switch k, action := dice.IntN(len(walks)), dice.IntN(8); {
		case action == 0 && len(members) < 20:
			m := new(member)
			r.add(&m.at, m)
			r.add(&m.at, m)
			members = append(members, m)
		case action == 1 && len(members) > 0:
			m := members[dice.IntN(len(members))]
			r.remove(&m.at)
			r.remove(&m.at)
			for _, list := range []*[]*member{&members, &ahead[0], &ahead[1], &ahead[2]} {
				*list = slices.DeleteFunc(*list, func(o *member) bool { return o == m })
			}
		case walks[k] == nil:
			walks[k], ahead[k] = r.walk(), slices.Clone(members)
		default:
			switch m := walks[k].next(); {
			case m == nil && len(ahead[k]) == 0:
				walks[k] = nil
			case len(ahead[k]) > 0 && m == ahead[k][0]:
				ahead[k] = ahead[k][1:]
			default:
				t.Fatalf("step %d: the walk has reached %p, and has %v ahead", step, m, ahead[k])
			}
		}
		if r.n != len(members) || !slices.Equal(slices.Collect(r.all()), members) {
			t.Fatalf("step %d: the roster counts %d members, want %d", step, r.n, len(members))
		}
	}
}
