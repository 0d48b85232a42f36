package gvisorlink

import (
	"encoding/json"
	"log/slog"
	"reflect"
	"testing"
)

// JSON cannot hold a function, and would bring a logger back as an empty one.
func TestOptionsKeepOnlyDataInJSON(t *testing.T) {
	want := Options{MTU: 1400, Backlog: 1 << 20, Forward: true, CloseDevice: true}
	stored := want
	stored.Logger = slog.Default()
	stored.OnError = func(error) {}
	text, err := json.Marshal(stored)
	if err != nil {
		t.Fatal(err)
	}
	var got Options
	if err := json.Unmarshal(text, &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s became %+v, %v", text, got, err)
	}
}
