package api

import "testing"

// A descriptor stays positive, and comes again only after two million others.
func TestDescriptorsRepeatLate(t *testing.T) {
	var tab queueTable
	s := new(socket)
	first := tab.add(s)
	for n, qd := 0, first; n < 2_200_000; n++ {
		if qd <= 0 || qd == first && n > 0 && n < 2_000_000 {
			t.Fatalf("descriptor %d, after %d others", qd, n)
		}
		if tab.find(qd) != s || tab.remove(qd) != s || tab.remove(qd) != nil {
			t.Fatalf("%d was not found, or was removed twice", qd)
		}
		qd = tab.add(s)
	}
}

func TestAllDescriptorsInUse(t *testing.T) {
	var tab queueTable
	s := new(socket)
	for tab.add(s) != 0 {
	}
	if tab.n != queueIndex || tab.find(0) != nil || tab.find(-1) != nil || tab.find(queueIndex+2) != nil {
		t.Errorf("%d descriptors, or a wrong one is found", tab.n)
	}
	if tab.remove(7); tab.add(s) != queueIndex+1+7 || tab.add(s) != 0 {
		t.Error("the only free row is not used once")
	}
}

func TestTokensAreNew(t *testing.T) {
	var tab tokenTable
	seen := map[Token]bool{0: true}
	for range 10 {
		ids := []Token{tab.add(1, OpPop).id, tab.add(2, OpPop).id, tab.add(3, OpPop).id}
		for i, id := range ids {
			e := tab.find(id)
			if seen[id] || e == nil || e.qd != QD(i+1) {
				t.Fatalf("token %#x is old, or has %+v", id, e)
			}
			seen[id] = true
			tab.remove(e)
		}
	}
	for id := range seen {
		if tab.find(id) != nil || tab.find(id&^0xffffffff) != nil {
			t.Errorf("token %#x is still valid", id)
		}
	}
	if len(tab.rows) != 3 {
		t.Errorf("%d rows for three tokens at a time", len(tab.rows))
	}
}

func TestList(t *testing.T) {
	type element struct {
		n    node[element]
		name string
	}
	var l list[element]
	es := make([]element, 3)
	for i := range es {
		es[i].n.value, es[i].name = &es[i], string(rune('a'+i))
		l.push(&es[i].n)
	}
	es[1].n.remove()
	es[1].n.remove() // not in a list: no effect
	l.push(&es[1].n)
	var got string
	for e := l.pop(); e != nil; e = l.pop() {
		got += e.name
	}
	if got != "acb" || l.n != 0 || l.front != nil || l.back != nil {
		t.Errorf("got %q, left %d", got, l.n)
	}
}
