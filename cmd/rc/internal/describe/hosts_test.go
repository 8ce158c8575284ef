package describe

import (
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/cli/table"
	"rcd/wire"
)

func TestHostsAreGroupedByRackAndKeepTheirNames(t *testing.T) {
	now := time.Unix(1000, 0)
	var hosts []wire.Host
	for i, rack := range []string{"", "ams-hall2-r17", "ams-hall2-r16", "ams-hall2-r17"} {
		hosts = append(hosts, wire.Host{Name: "gpu-node-ams-h100-0" + "1234"[i:i+1], Rack: rack, State: wire.HostUnreachable, LastContactAt: now.Add(-time.Minute), Version: "1.4.0"})
	}
	for cols, want := range map[int]string{
		80: `HOST                  STATE        LAST CONTACT  DEVICES  JOBS  VERSION
rack ams-hall2-r16
gpu-node-ams-h100-03  unreachable  1m ago        0        0     1.4.0
rack ams-hall2-r17
gpu-node-ams-h100-02  unreachable  1m ago        0        0     1.4.0
gpu-node-ams-h100-04  unreachable  1m ago        0        0     1.4.0
no rack
gpu-node-ams-h100-01  unreachable  1m ago        0        0     1.4.0
`,
		100: `HOST                  RACK           STATE        LAST CONTACT  DEVICES  JOBS  VERSION
gpu-node-ams-h100-03  ams-hall2-r16  unreachable  1m ago        0        0     1.4.0
gpu-node-ams-h100-02  ams-hall2-r17  unreachable  1m ago        0        0     1.4.0
gpu-node-ams-h100-04  ams-hall2-r17  unreachable  1m ago        0        0     1.4.0
gpu-node-ams-h100-01  -              unreachable  1m ago        0        0     1.4.0
`,
	} {
		var out strings.Builder
		if err := HostListing(now, hosts).Table(&table.Page{Writer: &out, Cols: cols}, hosts, false); err != nil || out.String() != want {
			t.Errorf("%d columns: %v\n%swant\n%s", cols, err, &out, want)
		}
	}
}
