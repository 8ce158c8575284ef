package agent

import (
	"reflect"
	"strconv"
	"strings"
	"testing"

	"rcd/internal/testing/nonzero"
	"rcd/model"
	"rcd/wire"
)

func TestAShimStoresANewOptionOnlyIfItNeedsANewHost(t *testing.T) {
	const lastKeyOfBase = 30 // of model.JobSpec in the commit of scripts/compat-base
	for field := range reflect.TypeFor[model.JobSpec]().Fields() {
		if field.Name == "After" { // the leader withholds it
			continue
		}
		text, _, _ := strings.Cut(field.Tag.Get("cbor"), ",")
		key, err := strconv.Atoi(text)
		if err != nil {
			t.Fatalf("the key of JobSpec.%s: %v", field.Name, err)
		}
		spec := nonzero.Only[model.JobSpec](field.Name)
		stored := reflect.DeepEqual(orderForShim(wire.StartJob{JobSpec: spec}).JobSpec, spec)
		switch {
		case key <= lastKeyOfBase && !stored:
			t.Errorf("JobSpec.%s is not stored, but shims of each build expect it", field.Name)
		case key > lastKeyOfBase && stored && spec.HostProtocol() == 0:
			t.Errorf("older shims reject JobSpec.%s; remove it in orderForShim, or give it a HostProtocol", field.Name)
		}
	}
}
