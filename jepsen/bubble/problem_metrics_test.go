package bubble

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/deploy/monitoring"
)

func TestAFailedLinkIsAMetricUntilItIsRepaired(t *testing.T) {
	inFleetFrom(t, 3, nil, func(t *testing.T, f *fleet) {
		nodes := f.leaderFirst()
		scrape := func() (all string) {
			for _, n := range nodes {
				_, body := f.get(n, "/metrics")
				all += string(body)
			}
			return all
		}
		a, b := nodes[1].ID, nodes[2].ID
		f.net.Cut(a, b)
		got := scrape()
		want := fmt.Sprintf(`rc_problems{code="controller_link_failed",impact="major",part_of="",subject="%s %s"} 1`, a, b)
		if missing, err := monitoring.Missing(got, "rc_problems"); err != nil || len(missing) > 0 || strings.Count(got, want) != 1 {
			t.Errorf("want %s once (missing %q, %v) in\n%s", want, missing, err, got)
		}
		f.net.Heal(a)
		f.net.Heal(b)
		polling.True(t, "no problems", func() bool { time.Sleep(time.Second); return !strings.Contains(scrape(), `impact="major"`) })
	})
}
