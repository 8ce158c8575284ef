package bubble

import (
	"slices"
	"strings"
	"testing"

	"rcd/client"
	"rcd/jepsen/rig"
)

func TestAReplacementOfTheCANamesOnlyTheSilentController(t *testing.T) {
	inFleetFrom(t, 5, nil, func(t *testing.T, f *fleet) {
		leader := f.leader()
		followers := slices.DeleteFunc(slices.Clone(f.nodes), func(n *rig.Node) bool { return n == leader })
		silent := followers[0]
		f.net.Limit(silent.ID, 0)
		for _, through := range []*rig.Node{leader, followers[1]} {
			rc, err := client.New(client.Options{Controllers: []string{"http://" + through.ID + ":8080"}, Token: rig.AdminToken, Dial: f.net.Dialer("desk")})
			if err != nil {
				t.Fatal(err)
			}
			_, err = rc.RotateCA(t.Context())
			rc.Close()
			if err == nil || !strings.Contains(err.Error(), "controller "+silent.ID+" does not respond") {
				t.Fatalf("through %s: %v, want that %s does not respond", through.ID, err, silent.ID)
			}
			for _, n := range followers[2:] {
				if strings.Contains(err.Error(), n.ID) {
					t.Errorf("through %s: the error also names %s: %v", through.ID, n.ID, err)
				}
			}
		}
	})
}
