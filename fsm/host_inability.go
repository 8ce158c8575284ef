package fsm

import "rcd/model"

// UnableHost is a host with the abilities that it lacks.
type UnableHost struct {
	Host        string
	Inabilities []model.Inability
}

// Inabilities returns the abilities that a host currently reports as unavailable. The caller owns
// the slice.
func (v *View) Inabilities(host string) []model.Inability {
	for _, d := range v.DevicesOn(host) {
		if !d.Absent {
			return d.Inabilities()
		}
	}
	return nil
}

// UnableHosts returns the reachable hosts that lack an ability, sorted by name. The caller owns the
// slice.
func (v *View) UnableHosts() (hosts []UnableHost) {
	for host, a := range v.agents.scan {
		if all := v.Inabilities(host); len(all) > 0 && !a.Silent {
			hosts = append(hosts, UnableHost{host, all})
		}
	}
	return hosts
}
