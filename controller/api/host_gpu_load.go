package api

import (
	"context"
	"net/http"
	"slices"

	"rcd/controller/api/auth"
	"rcd/wire"
)

func (s *server) listDevicesWithLoad(v *view, r *http.Request, who auth.Identity) (any, error) {
	devices, err := v.listDevices(r, who)
	if err != nil {
		return nil, err
	}
	s.addLoads(r.Context(), v, devices)
	return devices, nil
}

func (s *server) describeWithLoad(v *view, r *http.Request, who auth.Identity) (any, error) {
	out, err := v.describe(r, who)
	if err != nil {
		return nil, err
	}
	one := []wire.DeviceView{out.DeviceView}
	s.addLoads(r.Context(), v, one)
	out.Load = one[0].Load
	return out, nil
}

// addLoads sets the Load (utilization and memory use) of each device. It asks only about the hosts
// of these devices, so a short list stays cheap in a large cluster.
func (s *server) addLoads(ctx context.Context, v *view, devices []wire.DeviceView) {
	if v.stale || len(devices) == 0 {
		return
	}
	hosts := make([]string, len(devices))
	for i := range devices {
		hosts[i] = devices[i].Device.Host
	}
	releaseSlot(ctx, len(devices)*rowBytes) // let other reads run while a follower asks the leader
	loads := s.backend.GPULoads(ctx, slices.Compact(hosts))
	for i := range devices {
		d := &devices[i]
		if load, known := loads[d.Device.Host][d.Device.Name]; known {
			d.Load = &load
		}
	}
}
