package wire

import (
	"reflect"
	"testing"

	"rcd/model"
)

// A host rejects a StreamOpen with an unknown field, also in a type that other messages share.
func TestANewFieldOfStreamOpenIsKeptFromOlderHosts(t *testing.T) {
	for of, known := range map[reflect.Type]int{
		reflect.TypeFor[StreamOpen]():      18,
		reflect.TypeFor[FetchedOrder]():    4,
		reflect.TypeFor[ServedRead]():      7,
		reflect.TypeFor[model.LayerPart](): 8,
		reflect.TypeFor[DeleteOrder]():     4,
	} {
		if of.NumField() != known {
			t.Errorf("%v has %d fields, not %d; let the leader omit the new one for older hosts, and then count it here", of, of.NumField(), known)
		}
	}
}
