package mux

import (
	"errors"
	"testing"
)

// An agent asks such a controller rarely.
func TestAnOlderListenerIsRecognizedByAWatch(t *testing.T) {
	name := types[Watch]
	delete(types, Watch)
	_, d := rig(t, nil)
	types[Watch] = name
	if _, err := d.Dial(t.Context(), "c1", Watch); !errors.Is(err, ErrUnknownType) {
		t.Errorf("got %v", err)
	}
}
