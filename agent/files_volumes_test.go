package agent

import (
	"strings"
	"testing"

	"rcd/agent/config"
	"rcd/agent/shim"
	"rcd/model"
)

func TestAHostRejectsVolumesThatItCannotProvide(t *testing.T) {
	a := &agent{config: config.Config{Host: "box"}, ctx: t.Context()}
	for want, volumes := range map[string]model.Volumes{
		"is not on box": {{Path: "data", Hosts: []string{"far"}, Dir: "set"}},
		"overlap":       {{Path: "data", Dir: "set"}, {Path: "/work/p/data/more", Dir: "more"}},
	} {
		spec := shim.Spec{Home: "/home/ann", Project: &shim.Project{Mirror: model.Mirror{Path: "/work/p"}}}
		spec.Volumes = volumes
		if err := a.prepareVolumes(&job{}, &spec, config.Account{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", volumes, err, want)
		}
	}
}
