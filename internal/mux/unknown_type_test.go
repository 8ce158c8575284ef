package mux

import (
	"errors"
	"testing"
)

func TestAnOlderListenerIsRecognizedByAnAdministrator(t *testing.T) {
	name := types[Admin]
	delete(types, Admin)
	_, d := rig(t, nil)
	types[Admin] = name
	if _, err := d.Dial(t.Context(), "c1", Admin); !errors.Is(err, ErrUnknownType) {
		t.Errorf("got %v", err)
	}
}
