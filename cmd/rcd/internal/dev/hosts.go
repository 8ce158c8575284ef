package dev

import (
	"errors"
	"fmt"
	"slices"

	"rcd/wire"
)

// host is a device host of the cluster.
type host struct {
	name string
	dir  string // the data directory of its agent, in that of the cluster
}

// maxHosts keeps a mistyped number from starting more agents than a laptop can run.
const maxHosts = 16

var (
	errHosts      = fmt.Errorf("--hosts must be between 1 and %d", maxHosts)
	errSharedGPUs = errors.New("with --gpus, several hosts would offer the same GPUs; omit --hosts, or omit --gpus to simulate the devices")
)

// planHosts returns n hosts. Their names and directories do not depend on n, so a saved cluster can start
// with another number.
func planHosts(n int, gpus bool) ([]host, error) {
	if n < 1 || n > maxHosts {
		return nil, errHosts
	}
	if gpus && n > 1 {
		return nil, errSharedGPUs
	}
	hosts := []host{{name: "dev", dir: "agent"}}
	for i := 2; i <= n; i++ {
		hosts = append(hosts, host{name: fmt.Sprint("dev", i), dir: fmt.Sprint("agent", i)})
	}
	return hosts, nil
}

// notReady returns the hosts of the plan that lack devices. After a restart, a device can be busy or in
// quarantine. It is enough that its agent is in contact.
func (p plan) notReady(devices []wire.DeviceView) (names []string) {
	known := map[string]int{}
	for _, d := range devices {
		if d.Device.State != "unknown" {
			known[d.Device.Host]++
		}
	}
	for _, h := range p.hosts {
		if known[h.name] < max(1, p.simulated())+max(0, p.parts-1) {
			names = append(names, h.name)
		}
	}
	return names
}

// leftOutNotice returns the notice about a host from an earlier run that was not started. The
// suggested command omits --yes, so that it first lists the host's volumes and results.
func leftOutNotice(host string) string {
	return "rcd dev: host " + host + " from an earlier run was not started; increase --hosts to use it. " +
		"To remove it, first review what would be lost: rc retire --host " + host
}

// leftOut returns the hosts that have devices in the cluster, and would run with a higher number of hosts.
func (p plan) leftOut(devices []wire.DeviceView) (names []string) {
	all, _ := planHosts(maxHosts, false) // a valid number
	for _, h := range all[len(p.hosts):] {
		if slices.ContainsFunc(devices, func(d wire.DeviceView) bool { return d.Device.Host == h.name }) {
			names = append(names, h.name)
		}
	}
	return names
}
