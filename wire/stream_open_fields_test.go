package wire

import (
	"reflect"
	"testing"

	"rcd/model"
)

// A host rejects a request to open a stream (StreamOpen) that has an unknown field, even if the
// field is in a nested type that other messages also use. This test fails when such a type gains a
// field, as a reminder that the leader must not send the field to older hosts.
func TestANewFieldOfStreamOpenIsKeptFromOlderHosts(t *testing.T) {
	for of, known := range map[reflect.Type]int{
		reflect.TypeFor[StreamOpen]():      21,
		reflect.TypeFor[FetchedOrder]():    3,
		reflect.TypeFor[ServedRead]():      8,
		reflect.TypeFor[model.LayerPart](): 8,
		reflect.TypeFor[DeleteOrder]():     6,
	} {
		if of.NumField() != known {
			t.Errorf("%v has %d fields, not %d; let the leader omit the new one for older hosts, and then count it here", of, of.NumField(), known)
		}
	}
}
